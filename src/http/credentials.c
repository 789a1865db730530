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

/*
 * Tells whether a field with this name may identify a user.  For example, X-User-Token may do so although all
 * users share one API key.
 */
static bool
may_name_user(struct idem_bytes name)
{
	static const char *const words[] = {
		"token",     "auth",    "user",   "session",   "key",   "jwt",   "device", "-uid",
		"guest",     "visitor", "caller", "client-id", "email", "login", "member", "identity",
		"principal", "subject", "behalf", "consumer",  "cert",  "-dn",   NULL};
	/*
	 * Names with these parts do not identify a user.  For example, a CSRF token is only derived from a
	 * cookie, and a TLS session belongs to a connection.
	 */
	static const char *const others[] = {"srf", "ssl-sess",   "tls-sess", "sec-",
	                                     ":",   "user-agent", "idempot",  NULL};

	return contains_any(name, words) && !contains_any(name, others);
}

static bool
may_be_secret(struct idem_bytes name)
{
	static const char *const words[] = {"token", "jwt", "session", "key", "authorization", NULL};

	return (contains_any(name, words) && may_name_user(name)) || idem_ascii_contains(name, "secret");
}

struct idem_bytes
idem_http_guess_proof(struct idem_fields fields, bool has_id_cookie)
{
	struct idem_bytes proof = {0};

	if (!idem_http_has_credential(fields))
		return proof;
	/* The cookie or the credential may have verified the caller, so a duplicate must repeat both. */
	if (has_id_cookie)
		return idem_bytes_of("");
	for (size_t i = 0; i < fields.count; i++) {
		struct idem_bytes value = fields.all[i].value;

		if (!may_be_secret(fields.all[i].name) || value.len == 0 || idem_http_is_proof(value, proof))
			continue;
		if (proof.len > 0 || idem_ascii_contains(fields.all[i].name, "user"))
			return (struct idem_bytes){0};
		proof = strip_scheme(value);
	}
	return proof;
}

bool
idem_http_is_proof(struct idem_bytes value, struct idem_bytes proof)
{
	return proof.len > 0 &&
	       idem_bytes_equal(idem_bytes_trim(strip_scheme(value)), idem_bytes_trim(proof));
}
