/* A connection to the server of a PostgreSQL store, for what is none of the store's own steps. */
#include "server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What the URI says is the store's to know. */
#include "../stores/postgres/internal.h"

const int postgres_schema_version = SCHEMA_VERSION;
const int postgres_schema_revision = SCHEMA_REVISION;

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

/* Asks for the version of a schema of Idem's.  is_current is the result of IS_SCHEMA_CURRENT. */
static enum schema_is
judge_version(struct postgres_server *server, bool is_current)
{
	char statement[128];
	PGresult *result;

	/* A schema's name needs no quotes here: the URI takes no other. */
	(void)snprintf(statement, sizeof statement, "SELECT \"%s\".schema_version()", server->schema);
	result = postgres_server_ask(server, statement);
	if (result == NULL)
		return SCHEMA_UNKNOWN;
	server->version = (int)strtol(PQgetvalue(result, 0, 0), NULL, 10);
	PQclear(result);
	if (server->version < 1)
		return SCHEMA_FOREIGN;
	if (server->version > SCHEMA_VERSION) {
		(void)snprintf(
			server->why, sizeof server->why,
			"the schema \"%s\" has version %d, but this Idem needs version %d: upgrade Idem, "
			"or create another schema with ?schema=NAME",
			server->schema, server->version, SCHEMA_VERSION);
		return SCHEMA_TOO_NEW;
	}
	if (server->version == SCHEMA_VERSION && is_current)
		return SCHEMA_CURRENT;
	idem_postgres_explain_outdated(server->schema, server->why, sizeof server->why);
	return SCHEMA_OUTDATED;
}

enum schema_is
postgres_server_look(struct postgres_server *server)
{
	char statement[1536];
	PGresult *result;
	bool exists, is_idems, is_current;

	/* The catalogue may be read by everybody. */
	(void)snprintf(statement, sizeof statement,
	               "SELECT EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid "
	               "AND p.proname = 'schema_version' AND p.pronargs = 0), " IS_SCHEMA_CURRENT ", "
	               "EXISTS (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid "
	               "AND p.proname IN ('swap_one', 'swap_many', 'claim_one') "
	               "AND NOT has_function_privilege(p.oid, 'EXECUTE')), " READ_SCHEMA_REVISION " "
	               "FROM pg_namespace n WHERE n.nspname = '%1$s'",
	               server->schema);
	result = postgres_server_ask(server, statement);
	if (result == NULL)
		return SCHEMA_UNKNOWN;
	exists = PQntuples(result) > 0;
	is_idems = exists && PQgetvalue(result, 0, 0)[0] == 't';
	is_current = exists && PQgetvalue(result, 0, 1)[0] == 't';
	server->is_fast_path_denied = exists && PQgetvalue(result, 0, 2)[0] == 't';
	server->revision = exists ? (int)strtol(PQgetvalue(result, 0, 3), nullptr, 10) : 0;
	PQclear(result);
	if (!exists)
		return SCHEMA_MISSING;
	return is_idems ? judge_version(server, is_current) : SCHEMA_FOREIGN;
}

const char *
postgres_server_explain_revision(const struct postgres_server *server)
{
	if (server->revision >= SCHEMA_REVISION)
		return nullptr;
	return "has the functions of an older Idem, with which a crashed process's key can expire early and "
	       "run again";
}

const char *
postgres_server_advise_fast_path(const struct postgres_server *server)
{
	if (!server->is_fast_path_denied)
		return NULL;
	return "this role may not use the fast path: run init --role ROLE as the schema's owner";
}
