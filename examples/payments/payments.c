/*
 * A payment service on libmicrohttpd, made idempotent by the adapter.
 *
 *   payments PORT STORE BOOK     such as: payments 8000 lmdb:/var/lib/payments /var/lib/payments/book.db
 *
 *   POST /payments   {"amount":N}, with X-Api-Key and Idempotency-Key -> 201 {"payment":1,"amount":N}
 *   GET  /balance    of the account that X-Api-Key belongs to
 *
 * The book is a database of SQLite.  Each payment is written into it with the name that the adapter has for
 * its request, in one step.  So the service can tell what became of one whose answer nobody has seen, because
 * this program was killed: see tell_payment().  That is all that it knows of keys.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>
#include <sqlite3.h>

#include <idem/microhttpd.h>

#define BODY_MAX 4096

/* One request, while its body arrives. */
struct upload {
	size_t len;
	char body[BODY_MAX];
};

/* ---- the book ---- */

static const char schema[] = "CREATE TABLE IF NOT EXISTS payments ("
			     " number INTEGER PRIMARY KEY, id TEXT UNIQUE, account TEXT, amount INTEGER)";
static const char balance_of[] = "SELECT 1000000 - coalesce(sum(amount), 0) FROM payments WHERE account = ?2";
/* Nothing, if the account has not enough; or if it was made already, and this one comes too late. */
static const char make_payment[] =
	"INSERT INTO payments (id, account, amount) SELECT ?1, ?2, ?3"
	" WHERE ?3 <= 1000000 - (SELECT coalesce(sum(amount), 0) FROM payments WHERE account = ?2)"
	" ON CONFLICT (id) DO NOTHING";
static const char find_payment[] =
	"SELECT json_object('payment', number, 'amount', amount) FROM payments WHERE id = ?1";

/* Text gets the first column of the first row, or "".  False: it failed. */
static bool
query(sqlite3 *book, const char *sql, const char *id, const char *account, int64_t amount, char text[100])
{
	sqlite3_stmt *statement;
	bool done;

	text[0] = '\0';
	if (sqlite3_prepare_v2(book, sql, -1, &statement, NULL) != SQLITE_OK)
		return false;
	(void)sqlite3_bind_text(statement, 1, id, -1, SQLITE_STATIC);
	(void)sqlite3_bind_text(statement, 2, account, -1, SQLITE_STATIC);
	(void)sqlite3_bind_int64(statement, 3, amount);
	if (sqlite3_step(statement) == SQLITE_ROW)
		(void)snprintf(text, 100, "%s", (const char *)sqlite3_column_text(statement, 0));
	done = sqlite3_finalize(statement) == SQLITE_OK;
	if (!done)
		(void)fprintf(stderr, "payments: %s\n", sqlite3_errmsg(book));
	return done;
}

/* ---- the service ---- */

/* The name of the caller's account, or NULL. */
static const char *
account_of(struct MHD_Connection *connection)
{
	const char *api_key = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "X-Api-Key");

	if (api_key == NULL)
		return NULL;
	return strcmp(api_key, "key-a") == 0 ? "alice" : strcmp(api_key, "key-b") == 0 ? "bob" : NULL;
}

static enum MHD_Result
answer(struct idem_mhd_reply *reply, unsigned status, const char *json)
{
	if (idem_mhd_header(reply, "Content-Type", "application/json") != MHD_YES)
		return MHD_NO;
	return idem_mhd_queue(reply, status, json, strlen(json));
}

static int64_t
amount_in(const struct upload *upload)
{
	json_t *json = json_loadb(upload->body, upload->len, 0, NULL);
	int64_t amount = json_integer_value(json_object_get(json, "amount"));

	json_decref(json);
	return amount;
}

/* Answers as the payment was answered: also when a request is in doubt, and the adapter asks. */
static enum idem_outcome
tell_payment(void *book, struct MHD_Connection *connection, struct idem_mhd_reply *reply)
{
	char json[100];

	(void)connection;
	if (!query(book, find_payment, idem_mhd_id(reply), "", 0, json))
		return IDEM_OUTCOME_DOUBT;
	if (json[0] == '\0')
		return IDEM_OUTCOME_RELEASE; /* it was not made */
	return answer(reply, MHD_HTTP_CREATED, json) == MHD_YES ? IDEM_OUTCOME_KEEP : IDEM_OUTCOME_DOUBT;
}

/* What must happen once. */
static enum MHD_Result
pay(sqlite3 *book, struct MHD_Connection *connection, const struct upload *upload,
    struct idem_mhd_reply *reply)
{
	int64_t amount = amount_in(upload);
	char nothing[100];

	if (amount <= 0)
		return answer(reply, MHD_HTTP_BAD_REQUEST, "{\"error\":\"send an amount above 0\"}");
	if (!query(book, make_payment, idem_mhd_id(reply), account_of(connection), amount, nothing))
		return MHD_NO; /* nobody knows whether it was made; the next one will find out */
	switch (tell_payment(book, connection, reply)) {
	case IDEM_OUTCOME_KEEP:
		return MHD_YES;
	case IDEM_OUTCOME_RELEASE:
		return answer(reply, MHD_HTTP_PAYMENT_REQUIRED, "{\"error\":\"insufficient funds\"}");
	default:
		return MHD_NO;
	}
}

static enum MHD_Result
show_balance(sqlite3 *book, const char *account, struct idem_mhd_reply *reply)
{
	char balance[100], json[120];

	if (!query(book, balance_of, "", account, 0, balance))
		return MHD_NO;
	(void)snprintf(json, sizeof json, "{\"balance\":%s}", balance);
	return answer(reply, MHD_HTTP_OK, json);
}

static enum MHD_Result
serve(sqlite3 *book, struct MHD_Connection *connection, const char *method, const char *url,
      const struct upload *upload, struct idem_mhd_reply *reply)
{
	const char *account = account_of(connection);

	if (account == NULL)
		return answer(reply, MHD_HTTP_UNAUTHORIZED, "{\"error\":\"unknown X-Api-Key\"}");
	if (strcmp(method, "POST") == 0 && strcmp(url, "/payments") == 0)
		return pay(book, connection, upload, reply);
	if (strcmp(method, "GET") == 0 && strcmp(url, "/balance") == 0)
		return show_balance(book, account, reply);
	return answer(reply, MHD_HTTP_NOT_FOUND,
	              "{\"error\":\"unknown route; use POST /payments or GET /balance\"}");
}

static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *len, void **req_cls, struct idem_mhd_reply *reply)
{
	struct upload *upload = *req_cls;

	(void)version;
	if (upload == NULL) {
		*req_cls = calloc(1, sizeof *upload);
		return *req_cls != NULL ? MHD_YES : MHD_NO;
	}
	if (*len == 0)
		return serve(cls, connection, method, url, upload, reply);
	if (*len > BODY_MAX - upload->len)
		return MHD_NO; /* the adapter refuses longer ones before; see main() */
	memcpy(upload->body + upload->len, data, *len);
	upload->len += *len;
	*len = 0;
	return MHD_YES;
}

static void
ended(void *cls, struct MHD_Connection *connection, void **req_cls, enum MHD_RequestTerminationCode code)
{
	(void)cls;
	(void)connection;
	(void)code;
	free(*req_cls);
	*req_cls = NULL;
}

/* ---- the adapter in front of it ---- */

/* A key is the account's, also when its API key is changed.  Without an account, the adapter refuses it. */
static bool
scope(void *cls, struct MHD_Connection *connection, struct idem_bytes *ret_scope)
{
	const char *account = account_of(connection);

	(void)cls;
	if (account != NULL)
		*ret_scope = (struct idem_bytes){account, strlen(account)};
	return true;
}

static void
report(void *cls, const char *sentence)
{
	(void)cls;
	(void)fprintf(stderr, "payments: %s\n", sentence);
}

/* Until SIGTERM or SIGINT. */
static int
run(struct idem_mhd *mhd, uint16_t port)
{
	struct MHD_Daemon *daemon;
	const union MHD_DaemonInfo *info;
	sigset_t signals;
	int number;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
	daemon = MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME, port, NULL, NULL,
	                          idem_mhd_handle, mhd, MHD_OPTION_ARRAY, idem_mhd_options(mhd),
	                          MHD_OPTION_THREAD_POOL_SIZE, 4U, MHD_OPTION_END);
	if (daemon == NULL) {
		(void)fprintf(stderr, "payments: cannot listen on port %u\n", port);
		return 1;
	}
	info = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_BIND_PORT);
	printf("port %u\n", info != NULL ? (unsigned)info->port : 0);
	(void)fflush(stdout);
	(void)sigwait(&signals, &number);
	if (idem_mhd_stop(mhd, 30000) > 0) {
		(void)fprintf(stderr,
		              "payments: some requests have not ended; their keys are in the store\n");
		_Exit(1);
	}
	MHD_stop_daemon(daemon);
	return 0;
}

int
main(int argc, char **argv)
{
	/* So soon after a crash it is asked what became of a request. */
	const struct idem_options options = {.lease_ms = 2000, .report = report};
	struct idem_mhd_settings settings;
	struct idem_mhd *mhd;
	struct idem *idem;
	char why[512];
	sqlite3 *book;
	int rc;

	if (argc != 4) {
		(void)fprintf(stderr, "usage: %s PORT STORE BOOK   (0 picks a free port and prints it)\n",
		              argv[0]);
		return 2;
	}
	if (sqlite3_open(argv[3], &book) != SQLITE_OK || sqlite3_busy_timeout(book, 5000) != SQLITE_OK ||
	    sqlite3_exec(book, schema, NULL, NULL, NULL) != SQLITE_OK) {
		(void)fprintf(stderr, "payments: %s: %s\n", argv[3], sqlite3_errmsg(book));
		(void)sqlite3_close(book);
		return 1;
	}
	if (idem_open(argv[2], &options, &idem, why, sizeof why) != IDEM_OK) {
		(void)fprintf(stderr, "payments: cannot open the store: %s\n", why);
		(void)sqlite3_close(book);
		return 1;
	}
	idem_mhd_settings_init(&settings);
	settings.handler = handle;
	settings.handler_cls = book;
	settings.completed = ended;
	settings.scope = scope;
	settings.ask = tell_payment;
	settings.ask_cls = book;
	settings.max_request = BODY_MAX;
	settings.label = true;
	settings.report = report;
	rc = idem_mhd_new(idem, &settings, &mhd);
	if (rc != IDEM_OK) {
		(void)fprintf(stderr, "payments: %s\n", idem_strerror(rc));
	} else {
		rc = run(mhd, (uint16_t)strtoul(argv[1], NULL, 10));
		idem_mhd_free(mhd);
	}
	idem_close(idem);
	(void)sqlite3_close(book);
	return rc == 0 ? 0 : 1;
}
