/*
 * A service that charges exactly once, whatever dies when: its charge and the record of its response are one
 * transaction.  It runs behind a gateway that passes claims on, with its table in the database of the
 * gateway's store.
 *
 *   CREATE TABLE charges (id bigint GENERATED ALWAYS AS IDENTITY, key text, amount bigint);
 *   POST /charges   {"amount":1000} -> 201 {"id":1,"amount":1000}
 *   X-Demo-Fault: die=N             dies at the Nth of its steps, see charge()
 *
 * With --mistake it commits the charge before it records the response, which looks the same until it dies in
 * between.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>
#include <libpq-fe.h>
#include <microhttpd.h>

#include <idem/postgres_transaction.h>

#define BODY_MAX 4096

struct service {
	const char *schema;
	bool mistake;
	PGconn *conn; /* one thread serves all requests */
};

/* One request, while its body arrives. */
struct upload {
	size_t len;
	bool too_long;
	char body[BODY_MAX];
};

struct charge {
	const char *key;
	struct idem_claim claim;
	int64_t amount, id;
	long die_at;
	char response[100];
};

enum outcome {
	CHARGED,
	NOT_CHARGED, /* rolled back, for certain */
	NOBODY_KNOWS,
};

/* ---- the transaction ---- */

static void
step(const struct charge *charge, long number)
{
	if (charge->die_at == number)
		(void)raise(SIGKILL);
}

static bool
run(struct service *service, const char *statement)
{
	PGresult *result = PQexec(service->conn, statement);
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK;

	if (!done)
		(void)fprintf(stderr, "%s: %s", statement, PQerrorMessage(service->conn));
	PQclear(result);
	return done;
}

static bool
begin(struct service *service)
{
	if (PQstatus(service->conn) != CONNECTION_OK)
		PQreset(service->conn);
	return run(service, "BEGIN");
}

/* The work. */
static bool
insert(struct service *service, struct charge *charge)
{
	char amount[24];
	const char *const values[] = {charge->key, amount};
	PGresult *result;
	bool done;

	(void)snprintf(amount, sizeof amount, "%" PRId64, charge->amount);
	result = PQexecParams(service->conn, "INSERT INTO charges (key, amount) VALUES ($1, $2) RETURNING id",
	                      2, NULL, values, NULL, NULL, 0);
	done = PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) == 1;
	if (done)
		charge->id = strtoll(PQgetvalue(result, 0, 0), NULL, 10);
	else
		(void)fprintf(stderr, "%s", PQerrorMessage(service->conn));
	PQclear(result);
	return done;
}

/* The response, in the transaction of the work. */
static bool
finish(struct service *service, struct charge *charge)
{
	static const struct idem_field fields[] = {{{"Content-Type", 12}, {"application/json", 16}}};
	struct idem_response response = {.status = 201, .fields = fields, .field_count = 1};
	char why[200];
	int rc;

	(void)snprintf(charge->response, sizeof charge->response,
	               "{\"id\":%" PRId64 ",\"amount\":%" PRId64 "}", charge->id, charge->amount);
	response.body = (struct idem_bytes){charge->response, strlen(charge->response)};
	rc = idem_postgres_finish_in_transaction(service->conn, service->schema, &charge->claim, &response,
	                                         why, sizeof why);
	if (rc != IDEM_OK)
		(void)fprintf(stderr, "%s: %s\n", charge->key, why);
	return rc == IDEM_OK;
}

/* An error of a COMMIT may come after it: nobody knows.  But a server that is there has rolled back. */
static enum outcome
commit(struct service *service)
{
	PGresult *result = PQexec(service->conn, "COMMIT");
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK && strcmp(PQcmdStatus(result), "COMMIT") == 0;

	PQclear(result);
	if (done)
		return CHARGED;
	return PQstatus(service->conn) == CONNECTION_OK ? NOT_CHARGED : NOBODY_KNOWS;
}

static enum outcome
roll_back(struct service *service)
{
	(void)run(service, "ROLLBACK"); /* or the server does it, when the connection is gone */
	return NOT_CHARGED;
}

static enum outcome
charge_once(struct service *service, struct charge *charge)
{
	enum outcome outcome;

	step(charge, 1);
	if (!begin(service))
		return NOT_CHARGED;
	step(charge, 2);
	if (!insert(service, charge))
		return roll_back(service);
	step(charge, 3);
	if (service->mistake && (commit(service) != CHARGED || !begin(service)))
		return NOBODY_KNOWS;
	step(charge, 4);
	if (!finish(service, charge))
		return roll_back(service);
	step(charge, 5);
	outcome = commit(service);
	step(charge, 6);
	return outcome;
}

/* ---- HTTP ---- */

static enum MHD_Result
answer(struct MHD_Connection *connection, unsigned status, const char *text)
{
	char *copy = strdup(text);
	struct MHD_Response *response;
	enum MHD_Result result;

	if (copy == NULL)
		return MHD_NO;
	response = MHD_create_response_from_buffer(strlen(copy), copy, MHD_RESPMEM_MUST_FREE);
	if (response == NULL) {
		free(copy);
		return MHD_NO;
	}
	result = MHD_add_response_header(response, "Content-Type", "application/json");
	if (result == MHD_YES)
		result = MHD_queue_response(connection, status, response);
	MHD_destroy_response(response);
	return result;
}

static const char *
header(struct MHD_Connection *connection, const char *name)
{
	const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);

	return value != NULL ? value : "";
}

static bool
read_amount(const struct upload *upload, int64_t *ret_amount)
{
	json_t *json = json_loadb(upload->body, upload->len, 0, NULL);

	*ret_amount = json_integer_value(json_object_get(json, "amount"));
	json_decref(json);
	return *ret_amount > 0;
}

static long
read_fault(const char *fault)
{
	return strncmp(fault, "die=", 4) == 0 ? strtol(fault + 4, NULL, 10) : 0;
}

static enum MHD_Result
serve(struct service *service, struct MHD_Connection *connection, const struct upload *upload)
{
	const char *claim = header(connection, "Idempotency-Claim");
	struct charge charge = {.key = header(connection, "Idempotency-Key"),
	                        .die_at = read_fault(header(connection, "X-Demo-Fault"))};

	if (upload->too_long || !read_amount(upload, &charge.amount))
		return answer(connection, MHD_HTTP_BAD_REQUEST, "{\"error\":\"send an amount above 0\"}");
	if (idem_claim_decode((struct idem_bytes){claim, strlen(claim)}, &charge.claim) != IDEM_OK)
		return answer(connection, MHD_HTTP_FORBIDDEN,
		              "{\"error\":\"send the request through the gateway\"}");
	switch (charge_once(service, &charge)) {
	case CHARGED:
		return answer(connection, MHD_HTTP_CREATED, charge.response);
	case NOT_CHARGED: /* the gateway lets go of the key */
		return answer(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "{\"error\":\"try again\"}");
	case NOBODY_KNOWS: /* the gateway looks whether it is recorded */
	default:
		return answer(connection, MHD_HTTP_BAD_GATEWAY,
		              "{\"error\":\"the database is unavailable\"}");
	}
}

static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *data_len, void **request)
{
	struct upload *upload = *request;
	size_t n;

	(void)version;
	if (upload == NULL) {
		*request = calloc(1, sizeof *upload);
		return *request != NULL ? MHD_YES : MHD_NO;
	}
	if (*data_len > 0) {
		n = *data_len < BODY_MAX - upload->len ? *data_len : BODY_MAX - upload->len;
		memcpy(upload->body + upload->len, data, n);
		upload->len += n;
		upload->too_long |= n < *data_len;
		*data_len = 0;
		return MHD_YES;
	}
	if (strcmp(url, "/charges") != 0 || strcmp(method, "POST") != 0)
		return answer(connection, MHD_HTTP_NOT_FOUND,
		              "{\"error\":\"unknown route; use POST /charges\"}");
	return serve(cls, connection, upload);
}

static void
ended(void *cls, struct MHD_Connection *connection, void **request, enum MHD_RequestTerminationCode code)
{
	(void)cls;
	(void)connection;
	(void)code;
	free(*request);
	*request = NULL;
}

/* ---- life ---- */

static int
listen_until_told(struct service *service, const char *port)
{
	struct MHD_Daemon *daemon;
	sigset_t signals;
	int signal_number;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
	daemon = MHD_start_daemon(MHD_USE_INTERNAL_POLLING_THREAD, (uint16_t)strtoul(port, NULL, 10), NULL,
	                          NULL, handle, service, MHD_OPTION_NOTIFY_COMPLETED, ended, NULL,
	                          MHD_OPTION_END);
	if (daemon == NULL) {
		(void)fprintf(stderr, "cannot listen on port %s\n", port);
		return 1;
	}
	(void)puts("ready");
	(void)fflush(stdout);
	(void)sigwait(&signals, &signal_number);
	MHD_stop_daemon(daemon);
	return 0;
}

int
main(int argc, char **argv)
{
	struct service service = {.mistake = argc == 5 && strcmp(argv[4], "--mistake") == 0};
	int code;

	if (argc != 4 && !service.mistake) {
		(void)fprintf(stderr, "usage: %s PORT CONNINFO SCHEMA [--mistake]\n", argv[0]);
		return 2;
	}
	service.schema = argv[3];
	service.conn = PQconnectdb(argv[2]);
	if (PQstatus(service.conn) != CONNECTION_OK) {
		(void)fprintf(stderr, "%s", PQerrorMessage(service.conn));
		PQfinish(service.conn);
		return 1;
	}
	code = listen_until_told(&service, argv[1]);
	PQfinish(service.conn);
	return code;
}
