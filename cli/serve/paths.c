/* Finds the URL paths in an option, so that their secrets can be masked. */
#include "base/bytes.h"
#include "io/secrets.h"
#include "serve/serve.h"

/*
 * Tells whether the option's value has a URL path that may contain a secret.  File names and the public URLs
 * of key sets are not searched for secrets, although they often look random.
 */
static bool
has_url_path(const char *name, const char *value)
{
	static const char *const names[] = {"guard",
	                                    "contract",
	                                    "whoami",
	                                    "idempotency_in_doubt",
	                                    "idempotency_methods",
	                                    "idempotency_whoami"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return (strcmp(name, "upstream") == 0 || strcmp(name, "proxy_pass") == 0) &&
	       strstr(value, "unix:") == NULL;
}

static bool
remember_url_path(const char *name, const char *value)
{
	const char *host = strstr(value, "://"), *path = host != NULL ? strchr(host + 3, '/') : value;

	return !has_url_path(name, value) || secrets_remember_path(idem_bytes_of(path));
}

bool
serve_remember_paths(const char *name, const char *value)
{
	struct directive set;

	if (strstr(name, "caller") != NULL && strncmp(value, "whoami ", strlen("whoami ")) == 0)
		name = "whoami";
	if (strcmp(name, "route") == 0)
		return secrets_remember_path(idem_bytes_of(value));
	if (strcmp(name, "set") != 0)
		return remember_url_path(name, value);
	set = serve_parse_directive(value);
	/* The value is malformed, and an error message will quote it, so search all of it for secrets. */
	if (set.name[0] == '\0')
		return secrets_remember_path(idem_bytes_of(value));
	return secrets_remember_path((struct idem_bytes){set.path, set.path_len}) &&
	       remember_url_path(set.name, set.value);
}
