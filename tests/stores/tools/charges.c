/* A service's own table, in the database of a PostgreSQL store. */
#include "charges.h"

#include <idem/postgres_transaction.h>

#include "../../support/test.h"

PGconn *
charges_connect(const struct postgres_server *server)
{
	char conninfo[200];
	PGconn *conn;

	(void)snprintf(conninfo, sizeof conninfo, "host=%s port=%u user=service dbname=postgres",
	               server->directory, server->port);
	conn = PQconnectdb(conninfo);
	assert_int_equal(PQstatus(conn), CONNECTION_OK);
	return conn;
}

PGconn *
charges_open(const struct postgres_server *server)
{
	(void)postgres_server_say(server, "CREATE TABLE charges (amount int)");
	(void)postgres_server_say(server, "GRANT ALL ON charges TO service");
	return charges_connect(server);
}

bool
charges_say(PGconn *conn, const char *statement)
{
	PGresult *result = PQexec(conn, statement);
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK;

	PQclear(result);
	return done;
}

bool
charges_add(PGconn *conn, const struct idem_claim *claim)
{
	const struct idem_response paid = {.status = 201, .body_kept = true, .body = {"paid", 4}};

	return charges_say(conn, "BEGIN") && charges_say(conn, "INSERT INTO charges VALUES (10)") &&
	       idem_postgres_finish_in_transaction(conn, NULL, claim, &paid, NULL, 0) == IDEM_OK;
}

void
charges_expect(const struct postgres_server *server, const char *count)
{
	assert_string_equal(postgres_server_say(server, "SELECT count(*) FROM charges"), count);
}
