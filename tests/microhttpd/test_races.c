/* Of 64 clients at the same moment one is executed, in each mode of the daemon and over each store. */
#include <pthread.h>
#include <unistd.h>

#include "../support/test.h"
#include "client.h"
#include "daemon.h"
#include "script.h"

#define CLIENTS 64
#define ROUNDS 5

struct crowd {
	uint16_t port;
	int round;
	pthread_barrier_t barrier;
	atomic_int executed, replayed;
};

/* Without cmocka, which is for one thread. */
static void *
ask(void *data)
{
	struct crowd *crowd = data;
	char request[256], answer[2048];

	(void)snprintf(request, sizeof request,
	               "POST /a HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: "
	               "close\r\nIdempotency-Key: round-%d\r\n"
	               "Content-Length: 5\r\n\r\nhello",
	               crowd->round);
	(void)pthread_barrier_wait(&crowd->barrier);
	if (!client_exchange(crowd->port, request, answer, sizeof answer) ||
	    strstr(answer, " 201 ") == NULL || strstr(answer, "hello") == NULL)
		return crowd;
	if (strstr(answer, "Idempotent-Replayed: true") != NULL)
		(void)atomic_fetch_add(&crowd->replayed, 1);
	else
		(void)atomic_fetch_add(&crowd->executed, 1);
	return NULL;
}

static void
race(uint16_t port, int round)
{
	struct crowd crowd = {.port = port, .round = round};
	pthread_t threads[CLIENTS];
	void *result;
	int wrong = 0;

	assert_int_equal(pthread_barrier_init(&crowd.barrier, NULL, CLIENTS), 0);
	for (int i = 0; i < CLIENTS; i++)
		if (pthread_create(&threads[i], NULL, ask, &crowd) != 0)
			abort(); /* the others would wait at the barrier */
	for (int i = 0; i < CLIENTS; i++)
		wrong += pthread_join(threads[i], &result) != 0 || result != NULL;
	(void)pthread_barrier_destroy(&crowd.barrier);
	assert_int_equal(wrong, 0);
	assert_int_equal(atomic_load(&crowd.executed), 1);
	assert_int_equal(atomic_load(&crowd.replayed), CLIENTS - 1);
}

static void
race_in(const char *mode, const char *uri)
{
	struct idem_mhd_settings settings;
	struct daemon daemon;
	struct idem *idem;
	char why[512];
	int before = script_executions();

	assert_ok(idem_open(uri, NULL, &idem, why, sizeof why));
	idem_mhd_settings_init(&settings);
	settings.handler = script_handle;
	settings.completed = script_completed;
	settings.wait_ms = 60000;
	assert_true(daemon_start(&daemon, mode, 0, idem, &settings, NULL));
	for (int round = 0; round < ROUNDS; round++)
		race(daemon.port, round);
	assert_true(daemon_stop(&daemon));
	assert_int_equal(script_executions() - before, ROUNDS);
	assert_int_equal(script_open_requests(), 0);
}

static void
race_over_both(const char *mode)
{
	char directory[] = "/tmp/idem-mhd-XXXXXX", uri[64], path[64];
	static const char *const names[] = {"data.mdb", "lock.mdb", "idem.run"};

	race_in(mode, "memory:");
	assert_non_null(mkdtemp(directory));
	(void)snprintf(uri, sizeof uri, "lmdb:%s?size=16m&sync=process", directory);
	race_in(mode, uri);
	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		(void)snprintf(path, sizeof path, "%s/%s", directory, names[i]);
		(void)unlink(path);
	}
	assert_int_equal(rmdir(directory), 0);
}

TEST(with_a_thread_for_each_connection_one_of_64_is_executed)
{
	race_over_both("threads");
}

TEST(with_a_pool_of_threads_one_of_64_is_executed)
{
	race_over_both("pool");
}

TEST(with_a_loop_of_our_own_one_of_64_is_executed)
{
	race_over_both("external");
}

static void
count_warning(void *count, const char *sentence)
{
	if (strstr(sentence, "MHD_USE_AUTO") != NULL)
		(void)atomic_fetch_add((atomic_int *)count, 1);
}

TEST(a_daemon_whose_select_loop_loses_connections_is_warned_of_once)
{
	static const char request[] = "POST /a HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: "
				      "close\r\nIdempotency-Key: k\r\n\r\n";
	struct idem_mhd_settings settings;
	struct daemon daemon;
	struct idem *idem;
	atomic_int warnings = 0;
	char text[2048];

	assert_ok(idem_open("memory:", NULL, &idem, text, sizeof text));
	idem_mhd_settings_init(&settings);
	settings.handler = script_handle;
	settings.completed = script_completed;
	settings.report = count_warning;
	settings.report_cls = &warnings;
	assert_true(daemon_start(&daemon, "select", 0, idem, &settings, NULL));
	for (int i = 0; i < 2; i++)
		assert_true(client_exchange(daemon.port, request, text, sizeof text));
	assert_true(daemon_stop(&daemon));
	assert_non_null(strstr(text, "Idempotent-Replayed: true"));
	assert_int_equal(atomic_load(&warnings), MHD_VERSION >> 16 == 0x0100);
}
