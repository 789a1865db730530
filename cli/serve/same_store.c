/* Tells whether two addresses of stores lead to the same keys. */
#include <stdint.h>
#include <string.h>

#include "serve/risks.h"
#include "stores/address.h"

static bool
have_same_option(const char *one, const char *other, const char *name)
{
	const char *uris[] = {one, other}, *values[] = {"", ""};

	for (size_t i = 0; i < 2; i++)
		for (const char *at = strchr(uris[i], '?'); at != NULL; at = strchr(at + 1, '&'))
			if (strncmp(at + 1, name, strlen(name)) == 0)
				values[i] = at + 1;
	return strcspn(values[0], "&") == strcspn(values[1], "&") &&
	       memcmp(values[0], values[1], strcspn(values[0], "&")) == 0;
}

/*
 * Copies the address without its password, its options, a final slash and Redis' database 0.  The caller
 * compares the options that decide where the keys are.
 */
static void
name_place(const char *uri, char place[ADDRESS_MAX])
{
	size_t len = strlen(idem_address_public(uri, SIZE_MAX, place));

	if (strncmp(uri, "redis", strlen("redis")) == 0 && len > 2 && strcmp(place + len - 2, "/0") == 0)
		len -= 2;
	while (len > 0 && place[len - 1] == '/')
		len--;
	place[len] = '\0';
}

/*
 * Returns false for two PostgreSQL URIs that name no database and have different users.  The default database
 * is named after the user.
 */
static bool
has_same_default_database(const char *one, const char *other, const char *place)
{
	const char *host = strstr(place, "://");

	if (strncmp(one, "postgres", strlen("postgres")) != 0 || host == NULL ||
	    strchr(host + 3, '/') != NULL || strstr(one, "dbname=") != NULL)
		return true;
	return strncmp(one, other,
	               (size_t)(host - place) + 3 + strcspn(one + (host - place) + 3, ":@") + 1) == 0 ||
	       (strchr(one, '@') == NULL && strchr(other, '@') == NULL);
}

bool
serve_is_same_store(const char *one, const char *other)
{
	static const char *const options[] = {
		"prefix=", "schema=", "host=", "port=", "dbname=", "service=", "db="};
	char place[ADDRESS_MAX], other_place[ADDRESS_MAX];

	for (size_t i = 0; i < sizeof options / sizeof *options; i++)
		if (!have_same_option(one, other, options[i]))
			return false;
	name_place(one, place);
	name_place(other, other_place);
	return strcmp(place, other_place) == 0 && has_same_default_database(one, other, place);
}
