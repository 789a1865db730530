/* A connection to the server of a PostgreSQL store, for what is none of the store's own steps. */
#include "server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What the URI says is the store's to know. */
#include "../stores/postgres/internal.h"

const int postgres_schema_version = SCHEMA_VERSION, postgres_oldest_schema_version = GATEWAY_VERSION;

static bool
fail(struct postgres_server *server, const char *message)
{
	size_t len = strcspn(message, "\n");

	(void)snprintf(server->why, sizeof server->why, "%.*s", (int)len, message);
	return false;
}

bool
postgres_server_schema(struct postgres_server *server, const char *uri)
{
	struct postgres_uri parsed;
	int rc;

	*server = (struct postgres_server){0};
	rc = idem_postgres_uri_parse(&parsed, uri, server->why, sizeof server->why);
	if (rc != IDEM_OK)
		return server->why[0] != '\0' ? false : fail(server, idem_strerror(rc));
	(void)snprintf(server->schema, sizeof server->schema, "%s",
	               parsed.names_public ? "idem" : parsed.schema);
	server->names_public = parsed.names_public;
	server->connections = parsed.connections;
	idem_postgres_uri_free(&parsed);
	return true;
}

/* Closes the connection if it fails. */
static bool
resolve_public(struct postgres_server *server)
{
	PGresult *result = postgres_server_ask(server, ASK_SCHEMA);

	if (result == NULL) {
		postgres_server_close(server);
		return false;
	}
	if (PQntuples(result) == 1 && strcmp(PQgetvalue(result, 0, 0), "public") == 0)
		(void)snprintf(server->schema, sizeof server->schema, "public");
	PQclear(result);
	return true;
}

bool
postgres_server_connect(struct postgres_server *server, const struct store_uri *uri, uint64_t timeout_ms)
{
	struct postgres_uri parsed;
	struct reached reached;
	uint64_t patience_ms;

	if (!postgres_server_schema(server, uri->address))
		return false;
	if (idem_postgres_uri_parse(&parsed, uri->address, server->why, sizeof server->why) != IDEM_OK)
		return false;
	patience_ms = parsed.connect_timeout_ms > 0 || uri->is_hurried ? parsed.connect_timeout_ms
	                                                               : PROGRAM_OPENING_MS;
	idem_postgres_reach(&parsed, timeout_ms, patience_ms, &reached);
	idem_postgres_uri_free(&parsed);
	server->connection = reached.conn;
	server->rival = reached.rival;
	server->has_identity = reached.lineage.timeline > 0;
	if (reached.conn == NULL)
		return fail(server, reached.why);
	return server->names_public ? resolve_public(server) : true;
}

void
postgres_server_close(struct postgres_server *server)
{
	PQfinish(server->connection);
	server->connection = NULL;
}

PGresult *
postgres_server_ask(struct postgres_server *server, const char *statement)
{
	PGresult *result = PQexec(server->connection, statement);

	if (PQresultStatus(result) == PGRES_TUPLES_OK)
		return result;
	(void)fail(server, PQerrorMessage(server->connection));
	PQclear(result);
	return NULL;
}

bool
postgres_server_run(struct postgres_server *server, const char *statements)
{
	PGresult *result = PQexec(server->connection, statements);
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK;
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	(void)snprintf(server->sqlstate, sizeof server->sqlstate, "%s", sqlstate != NULL ? sqlstate : "");
	if (!done)
		(void)fail(server, PQerrorMessage(server->connection));
	PQclear(result);
	if (PQtransactionStatus(server->connection) == PQTRANS_INERROR)
		PQclear(PQexec(server->connection,
		               "ROLLBACK")); /* or a pooler would have to end the session */
	return done;
}

static enum schema_is
ask_version(struct postgres_server *server, int *ret_version)
{
	char statement[128];
	PGresult *result;

	/* A schema's name needs no quotes here: the URI takes no other. */
	(void)snprintf(statement, sizeof statement, "SELECT \"%s\".schema_version()", server->schema);
	result = postgres_server_ask(server, statement);
	if (result == NULL)
		return SCHEMA_UNKNOWN;
	*ret_version = (int)strtol(PQgetvalue(result, 0, 0), NULL, 10);
	PQclear(result);
	return SCHEMA_THERE;
}

enum schema_is
postgres_server_look(struct postgres_server *server, int *ret_version)
{
	enum schema_is is = SCHEMA_MISSING;
	char statement[1024];
	PGresult *result;

	/* The catalogue may be read by everybody. */
	(void)snprintf(
		statement, sizeof statement,
		"SELECT EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid "
		"AND p.proname = 'schema_version' AND p.pronargs = 0), "
		"EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid AND p.proname = 'swap_fast'), "
		"EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid AND p.proname = 'sync_doubts'), "
		"EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid AND p.proname = 'swap_one'), "
		"EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid "
		"AND p.proname IN ('swap_fast', 'swap_one', 'swap_many', 'claim_one') "
		"AND NOT has_function_privilege(p.oid, 'EXECUTE')), "
		"EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid "
		"AND p.proname = 'update_doubts'), "
		"(SELECT count(DISTINCT p.proname) = 2 FROM pg_proc p WHERE p.pronamespace = n.oid "
		"AND p.proname IN ('swap_many', 'claim_one')) "
		"FROM pg_namespace n WHERE n.nspname = '%s'",
		server->schema);
	result = postgres_server_ask(server, statement);
	if (result == NULL)
		return SCHEMA_UNKNOWN;
	if (PQntuples(result) > 0) {
		is = PQgetvalue(result, 0, 0)[0] == 't' ? SCHEMA_THERE : SCHEMA_FOREIGN;
		server->extras = (PQgetvalue(result, 0, 1)[0] == 't' ? EXTRA_SWAP_FAST : 0) |
		                 (PQgetvalue(result, 0, 2)[0] == 't' ? EXTRA_SYNC_DOUBTS : 0) |
		                 (PQgetvalue(result, 0, 3)[0] == 't' ? EXTRA_SWAP_ONE : 0) |
		                 (PQgetvalue(result, 0, 5)[0] == 't' ? EXTRA_UPDATE_DOUBTS : 0) |
		                 (PQgetvalue(result, 0, 6)[0] == 't' ? EXTRA_RIDERS : 0);
		server->is_fast_path_denied = PQgetvalue(result, 0, 4)[0] == 't';
	}
	PQclear(result);
	return is == SCHEMA_THERE ? ask_version(server, ret_version) : is;
}

const char *
postgres_server_advise_fast_path(const struct postgres_server *server)
{
	if (!(server->extras & EXTRA_SWAP_FAST))
		return "the schema lacks the optional fast path: idem init STORE --fast-path halves the "
		       "server's work under load";
	if (!(server->extras & EXTRA_SWAP_ONE))
		return "the schema has an older fast path: idem init STORE --fast-path halves the server's "
		       "work at low load, with the schema's owner in STORE";
	if (!(server->extras & EXTRA_RIDERS))
		return "the schema has an older fast path: idem init STORE --fast-path lets a key and its "
		       "pin "
		       "share one commit, with the schema's owner in STORE";
	if (server->is_fast_path_denied)
		return "this role may not use the whole fast path: idem init STORE --role ROLE grants it, "
		       "with the schema's owner in STORE";
	return NULL;
}
