/* Decides what the redirect of an execution means for its key. */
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

/* Adds a redirect to the evidence, before that is judged.  Tells the guard where a client may follow it. */
void idem_http_take_redirect(const struct idem_http_rules *rules, const struct idem_http_redirect *redirect,
                             struct idem_guard *guard, struct idem_evidence *evidence);

/* Tells whether the value of an X-Forwarded-Proto, which may be empty, says that the client has used TLS. */
bool idem_http_forwards_https(struct idem_bytes value);

#define IDEM_HTTP_LOGIN_PAGES_EXPECTED "a list of paths or HTTP URLs, such as \"/login\", without wildcards"

/* Tells whether a text is valid as the login_pages of the rules. */
bool idem_http_are_login_pages(struct idem_bytes list);

#endif
