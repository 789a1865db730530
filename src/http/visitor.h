/*
 * Decides when a browser gets Idem's own cookie, which distinguishes the visitors of a route with
 * double_submit.
 *
 * The cookie goes only with responses that a cache does not share anyway, so a site's caching stays as it is.
 * A cache that ignores their headers can still give one value to many visitors.  So this cookie alone is
 * never enough to guard a request.
 *
 * A client that is not a browser may read just one Set-Cookie: Java's getHeaderField() returns the last, and
 * Go's Header.Get() the first.  So for such a client, Idem's cookie must be neither first nor last.  It
 * follows the application's cookies, and the application's last cookie is repeated after it.
 */
#ifndef IDEM_HTTP_VISITOR_H
#define IDEM_HTTP_VISITOR_H

#include "jar.h"

#define IDEM_VISITOR_ATTRIBUTES "; Path=/; HttpOnly; SameSite=Lax"

/*
 * The longest application cookie that is repeated after Idem's cookie.  A proxy may have only 4 kB for a
 * response's head.
 */
#define IDEM_REPEATED_COOKIE_MAX 512

/* The buffer size for idem_http_make_visitor_cookie(), including the NUL. */
#define IDEM_VISITOR_COOKIE_SIZE                                                                             \
	(sizeof IDEM_VISITOR_NAME "=" IDEM_VISITOR_ATTRIBUTES "; Secure\n" + IDEM_VISITOR_LEN +              \
	 IDEM_REPEATED_COOKIE_MAX)

/*
 * A request and its response, for idem_http_make_visitor_cookie().  Use this only if the route's
 * configuration does not identify the caller, and no guard records the response.
 */
struct idem_http_visit {
	struct idem_fields request, response;
	struct idem_bytes target;
	unsigned status;
	bool has_tls; /* the client's connection uses TLS */
};

/*
 * Writes the Set-Cookie values that the host must append to the response, separated by a line feed.  The text
 * is empty if there are none.  If the response deletes all of the visitor's cookies that look like an id, as
 * at a sign-out, the text deletes Idem's cookie too.  Returns IDEM_OK or IDEM_E_RANDOM.  Any thread may call
 * this function.
 */
int idem_http_make_visitor_cookie(const struct idem_http_visit *visit,
                                  char ret_cookie[IDEM_VISITOR_COOKIE_SIZE]) IDEM_MUST_CHECK;

#endif
