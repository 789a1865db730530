/*
 * Decides what the redirect of an execution means for its key.
 *
 * A client may follow a recorded redirect with the same key, and that request gets a second record:
 *
 * - After a 301, 307 or 308, or a 302 in answer to a method other than POST, any request for the target may
 *   follow, such as the PUT that fetch() repeats.  Adding or removing a final slash makes a new target.
 * - After a 303, or a 302 in answer to a POST, only a request without a body may follow.
 * - A 302 or 303 that changes only the query, the scheme or the host cannot be followed, because the same
 *   handler would run again.  The same holds if it keeps the path's last segment and changes the query,
 *   because a proxy may strip a prefix.  A 301 can be followed in these cases, because it says that the URL
 *   has moved.
 *
 * Node and the adapter know the request's scheme only from X-Forwarded-Proto.
 */
#ifndef IDEM_HTTP_REDIRECT_H
#define IDEM_HTTP_REDIRECT_H

#include "rules.h"

struct idem_http_redirect {
	struct idem_bytes method, target, host; /* of the request; the host has no port */
	struct idem_bytes location;             /* as the client gets it */
};

static inline bool
idem_http_is_redirect(unsigned status)
{
	return (status >= 301 && status <= 303) || status == 307 || status == 308;
}

/*
 * Updates the evidence for a redirect.  Call this before the evidence is judged.  It also tells the guard
 * which target a client may follow with the same key.
 */
void idem_http_take_redirect(const struct idem_http_rules *rules, const struct idem_http_redirect *redirect,
                             struct idem_guard *guard, struct idem_evidence *evidence);

/* Tells whether the value of an X-Forwarded-Proto, which may be empty, says that the client has used TLS. */
bool idem_http_forwards_https(struct idem_bytes value);

#define IDEM_HTTP_LOGIN_PAGES_EXPECTED "a list of paths or HTTP URLs, such as \"/login\", without wildcards"

/* Tells whether a text is valid as the login_pages of the rules. */
bool idem_http_are_login_pages(struct idem_bytes list);

#endif
