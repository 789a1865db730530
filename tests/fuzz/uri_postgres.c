/* What an accepted URI of PostgreSQL promises. */
#include "fuzz.h"
#include "stores/postgres/internal.h"
#include "uris.h"

bool
parses_as_postgres(const char *text, char *why, size_t cap)
{
	struct postgres_uri uri;
	int rc = idem_postgres_uri_parse(&uri, text, why, cap);

	require(rc == IDEM_OK || rc == IDEM_E_INVALID);
	if (rc != IDEM_OK)
		return false;
	/* It goes into statements. */
	require(uri.schema[0] != '\0' &&
	        uri.schema[strspn(uri.schema, "abcdefghijklmnopqrstuvwxyz0123456789_")] == '\0');
	require(uri.connections >= 1 && uri.connections <= CONNECTIONS_MAX);
	require(uri.password_file[0] == '\0' || uri.password_file[0] == '/');
	idem_postgres_uri_free(&uri);
	return true;
}
