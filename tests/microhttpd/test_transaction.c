/* A handler that records its response in the transaction of its work: that is what every client gets. */
#include "../stores/tools/charges.h"
#include "../support/test.h"
#include "client.h"
#include "daemon.h"

static bool
charge(PGconn *conn, const struct idem_mhd_reply *reply)
{
	struct idem_claim claim;

	return idem_mhd_claimed(reply, &claim) == IDEM_OK && charges_add(conn, &claim) &&
	       charges_say(conn, "COMMIT");
}

/* Its answer is another one than it recorded, or none. */
static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *len, void **req_cls, struct idem_mhd_reply *reply)
{
	static char seen;

	(void)connection, (void)method, (void)version, (void)data;
	if (*req_cls == NULL) {
		*req_cls = &seen;
		return MHD_YES;
	}
	if (*len > 0) {
		*len = 0;
		return MHD_YES;
	}
	if (strcmp(url, "/rolls-back") == 0 && idem_mhd_claimed(reply, &(struct idem_claim){0}) == IDEM_OK)
		return idem_mhd_queue(reply, 500, "", 0);
	if (strcmp(url, "/forgets") == 0 && idem_mhd_claimed(reply, &(struct idem_claim){0}) == IDEM_OK)
		return idem_mhd_queue(reply, 200, "", 0);
	if (!charge(cls, reply) || strcmp(url, "/fails") == 0)
		return MHD_NO;
	return idem_mhd_queue(reply, strcmp(url, "/refuses") == 0 ? 503 : 200, "other", 5);
}

static void
assert_gets_the_record(uint16_t port, const char *url, bool again)
{
	char request[256], answer[2048];

	(void)snprintf(request, sizeof request,
	               "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: "
	               "close\r\nIdempotency-Key: %s\r\n"
	               "Content-Length: 5\r\n\r\nhello",
	               url, url);
	assert_true(client_exchange(port, request, answer, sizeof answer));
	assert_non_null(strstr(answer, " 201 "));
	assert_non_null(strstr(answer, "\r\n\r\npaid"));
	assert_int_equal(strstr(answer, "Idempotent-Replayed: true") != NULL, again);
}

static void
assert_a_failure_is_not_kept(uint16_t port)
{
	static const char request[] =
		"POST /rolls-back HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: close\r\n"
		"Idempotency-Key: k\r\nContent-Length: 0\r\n\r\n";
	char answer[2048];

	assert_true(client_exchange(port, request, answer, sizeof answer));
	assert_true(client_exchange(port, request, answer, sizeof answer));
	assert_non_null(strstr(answer, "outcome-unknown"));
}

static void
tell_in(const char *mode, struct postgres_server *server, PGconn *conn)
{
	static const char *const urls[] = {"/answers", "/refuses", "/fails"};
	struct idem_mhd_settings settings;
	struct daemon daemon;
	struct idem *idem;
	char uri[200], why[512];

	(void)postgres_server_say(server, "TRUNCATE charges, idem.cells");
	(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?host=%s&port=%u", server->directory,
	               server->port);
	assert_ok(idem_open(uri, NULL, &idem, why, sizeof why));
	idem_mhd_settings_init(&settings);
	settings.handler = handle;
	settings.handler_cls = conn;
	assert_true(daemon_start(&daemon, mode, 0, idem, &settings, NULL));
	for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
		assert_gets_the_record(daemon.port, urls[i], false);
		assert_gets_the_record(daemon.port, urls[i], true);
	}
	assert_a_failure_is_not_kept(daemon.port);
	charges_expect(server, "3");
	assert_true(daemon_stop(&daemon));
}

TEST(what_a_handler_committed_is_what_everybody_gets)
{
	struct postgres_server server;
	PGconn *conn;

	postgres_server_start(&server, NULL);
	conn = charges_open(&server);
	tell_in("threads", &server, conn);
	tell_in("pool", &server, conn);
	PQfinish(conn);
	postgres_server_free(&server);
}

static void
count_report(void *count, const char *sentence)
{
	if (strstr(sentence, "without committing idem.finish()") != NULL)
		atomic_fetch_add((atomic_int *)count, 1);
}

/* Whether the answer to a retry contains the text. */
static bool
retry_gets(uint16_t port, const char *url, const char *key, const char *text)
{
	char request[256], answer[2048];

	(void)snprintf(request, sizeof request,
	               "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: "
	               "close\r\nIdempotency-Key: %s\r\n"
	               "Content-Length: 0\r\n\r\n",
	               url, key);
	assert_true(client_exchange(port, request, answer, sizeof answer));
	assert_true(client_exchange(port, request, answer, sizeof answer));
	return strstr(answer, text) != NULL;
}

TEST(a_handler_that_does_not_finish_its_claim_is_reported_once)
{
	static const char replayed[] = "Idempotent-Replayed: true";
	struct idem_mhd_settings settings;
	struct postgres_server server;
	atomic_int reports = 0;
	struct daemon daemon;
	struct idem *idem;
	char uri[200], why[512];

	postgres_server_start(&server, NULL);
	(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?host=%s&port=%u", server.directory,
	               server.port);
	assert_ok(idem_open(uri, NULL, &idem, why, sizeof why));
	idem_mhd_settings_init(&settings);
	settings.handler = handle;
	settings.report = count_report;
	settings.report_cls = &reports;
	assert_true(daemon_start(&daemon, "pool", 0, idem, &settings, NULL));
	assert_true(retry_gets(daemon.port, "/rolls-back", "c", "outcome-unknown"));
	assert_true(retry_gets(daemon.port, "/forgets", "d", replayed));
	assert_true(retry_gets(daemon.port, "/forgets", "e", replayed));
	assert_int_equal(atomic_load(&reports), 1);
	assert_true(daemon_stop(&daemon));
	postgres_server_free(&server);
}
