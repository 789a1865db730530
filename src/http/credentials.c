/* Recognizes the header fields that name a caller. */
#include "credentials.h"

#include "fields.h"
#include "jar.h"

const char *const idem_http_credentials[] = {"Authorization", "X-Api-Key",    "Api-Key",
                                             "Apikey",        "X-Auth-Token", NULL};

/* Returns the secret of the first credential, without its scheme.  It is empty if there is none. */
static struct idem_bytes
find_secret(struct idem_fields fields)
{
	for (const char *const *name = idem_http_credentials; *name != NULL; name++) {
		struct idem_bytes rest = find_field(fields, *name), first = idem_bytes_split(&rest, ' ');
		struct idem_bytes secret = rest.len > 0 ? rest : first;

		if (secret.len > 0 && !idem_is_placeholder(secret) && !idem_ascii_is(secret, "Bearer"))
			return secret;
	}
	return (struct idem_bytes){0};
}

bool
idem_http_has_credential(struct idem_fields fields)
{
	return find_secret(fields).len > 0;
}

bool
idem_http_may_name_user(struct idem_bytes name)
{
	static const char *const words[] = {
		"token",     "auth",    "user",   "session",   "key",   "jwt",   "device", "-uid",
		"guest",     "visitor", "caller", "client-id", "email", "login", "member", "identity",
		"principal", "subject", "behalf", "consumer",  "cert",  "-dn",   NULL};
	/* A CSRF token follows its cookie, and a TLS session its connection. */
	static const char *const others[] = {"srf", "ssl-sess",   "tls-sess", "sec-",
	                                     ":",   "user-agent", "idempot",  NULL};

	return contains_any(name, words) && !contains_any(name, others);
}
