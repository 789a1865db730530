/*
 * finish CLAIM AMOUNT: records the response to one charge in the transaction that makes the charge.
 *
 * cc finish.c $(pkg-config --cflags --libs libidem libpq)
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <libpq-fe.h>

#include <idem/postgres_transaction.h>

static bool
run(PGconn *conn, const char *statement)
{
	PGresult *result = PQexec(conn, statement);
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK;

	PQclear(result);
	return done;
}

/* Within the transaction: the work, and its response. */
static bool
charge(PGconn *conn, const struct idem_claim *claim, const char *amount)
{
	static const struct idem_field fields[] = {{{"Content-Type", 12}, {"application/json", 16}}};
	struct idem_response response = {.status = 201, .fields = fields, .field_count = 1};
	const char *values[] = {amount};
	char body[100], why[200];
	PGresult *result = PQexecParams(conn, "INSERT INTO charges (amount) VALUES ($1) RETURNING id", 1,
	                                NULL, values, NULL, NULL, 0);
	bool done = PQresultStatus(result) == PGRES_TUPLES_OK;

	if (done)
		(void)snprintf(body, sizeof body, "{\"id\":%s,\"amount\":%s}", PQgetvalue(result, 0, 0),
		               amount);
	PQclear(result);
	if (!done)
		return false;
	response.body = (struct idem_bytes){body, strlen(body)};
	if (idem_postgres_finish_in_transaction(conn, NULL, claim, &response, why, sizeof why) == IDEM_OK)
		return true;
	(void)fprintf(stderr, "%s\n", why);
	return false;
}

int
main(int argc, char **argv)
{
	struct idem_claim claim;
	PGconn *conn;
	bool done;

	if (argc != 3 || idem_claim_decode((struct idem_bytes){argv[1], strlen(argv[1])}, &claim) != IDEM_OK)
		return 2;
	conn = PQconnectdb("");
	done = run(conn, "BEGIN") && charge(conn, &claim, argv[2]) && run(conn, "COMMIT");
	PQfinish(conn); /* rolls back what was not committed */
	return done ? 0 : 1;
}
