/* Recognizes the header fields that name a caller. */
#include "credentials.h"

#include "fields.h"
#include "jar.h"

const char *const idem_http_credentials[] = {"Authorization", "X-Api-Key",    "Api-Key",
                                             "Apikey",        "X-Auth-Token", NULL};

static struct idem_bytes
strip_scheme(struct idem_bytes value)
{
	struct idem_bytes first = idem_bytes_split(&value, ' ');

	return value.len > 0 ? value : first;
}

/* Returns the secret of the first credential, which is empty if there is none. */
static struct idem_bytes
find_secret(struct idem_fields fields)
{
	for (const char *const *name = idem_http_credentials; *name != NULL; name++) {
		struct idem_bytes secret = strip_scheme(find_field(fields, *name));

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

struct idem_bytes
idem_http_guess_proof(struct idem_fields fields)
{
	static const char *const words[] = {"token", "jwt", "session", "key", "authorization", NULL};
	struct idem_bytes secret = find_secret(fields);

	if (secret.len > 0)
		return secret;
	for (size_t i = 0; i < fields.count; i++) {
		if (!contains_any(fields.all[i].name, words) || !idem_http_may_name_user(fields.all[i].name))
			continue;
		if (secret.len > 0)
			return (struct idem_bytes){0};
		secret = strip_scheme(fields.all[i].value);
	}
	return secret;
}

bool
idem_http_is_proof(struct idem_bytes value, struct idem_bytes proof)
{
	return proof.len > 0 &&
	       idem_bytes_equal(idem_bytes_trim(strip_scheme(value)), idem_bytes_trim(proof));
}
