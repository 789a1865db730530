/*
 * When a browser gets Idem's own cookie, which tells apart the visitors of a route with double_submit.
 *
 * The cookie goes only with responses that a cache does not share anyway, so a site's caching stays as it is.
 * A cache that ignores their headers can still give one value to many.  So the cookie alone guards nobody.
 */
#ifndef IDEM_HTTP_VISITOR_H
#define IDEM_HTTP_VISITOR_H

#include "jar.h"

#define IDEM_VISITOR_ATTRIBUTES "; Path=/; HttpOnly; SameSite=Lax"

/* The size of a value of Set-Cookie, with its NUL. */
#define IDEM_VISITOR_COOKIE_SIZE                                                                             \
	(sizeof IDEM_VISITOR_NAME "=" IDEM_VISITOR_ATTRIBUTES "; Secure" + IDEM_VISITOR_LEN)

/* A response that no guard records, to a request that has no configured caller. */
struct idem_http_visit {
	struct idem_fields request, response;
	struct idem_bytes target;
	unsigned status;
	bool has_tls; /* the client's connection */
};

/*
 * Writes the value of a Set-Cookie that the host must add to the response, or an empty text if it gets none.
 * It removes the cookie when the response removes the visitor's last id. Returns IDEM_OK or IDEM_E_RANDOM.
 * Any thread may call it.
 */
int idem_http_make_visitor_cookie(const struct idem_http_visit *visit,
                                  char ret_cookie[IDEM_VISITOR_COOKIE_SIZE]) IDEM_MUST_CHECK;

#endif
