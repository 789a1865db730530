/* Checks the schema of a PostgreSQL store, which a gateway reads only after it has started. */
#include "client/client.h"
#include "io/message.h"
#include "schema/server.h"
#include "serve/serve.h"

#define TIMEOUT_MS 5000

static bool
is_usable(const struct store_uri *uri)
{
	struct postgres_server server;
	enum schema_is is = SCHEMA_UNKNOWN;

	if (postgres_server_connect(&server, uri, TIMEOUT_MS)) {
		is = postgres_server_look(&server);
		postgres_server_close(&server);
	}
	if (is == SCHEMA_OUTDATED || is == SCHEMA_TOO_NEW) {
		say("%s", server.why);
		return false;
	}
	/* A gateway may start before its server, or before the schema is created. */
	if (is == SCHEMA_UNKNOWN)
		say("the store's schema was not checked: %s", server.why);
	return true;
}

bool
serve_check_schema(const struct serve *serve)
{
	struct store_uri uri = {0};
	struct uri_fault fault;
	bool good = idem_uri_parse(serve->store, &uri, &fault) != IDEM_OK || !store_is(&uri, "postgres") ||
	            is_usable(&uri);

	idem_uri_free(&uri);
	return good;
}
