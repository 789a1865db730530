/* Every allocation of a guarded request fails once: nothing is executed twice, and the service lives on. */
#include <stdatomic.h>

#include "../support/allocations.h"
#include "../support/test.h"
#include "client.h"
#include "daemon.h"
#include "script.h"

struct scene {
	struct daemon daemon;
	char request[256];
};

static void
set_key(struct scene *scene, const char *kind, unsigned long n)
{
	(void)snprintf(scene->request, sizeof scene->request,
	               "POST /a?%s=1 HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: "
	               "close\r\nIdempotency-Key: %s-%lu\r\n"
	               "Content-Length: 5\r\n\r\nhello",
	               kind, kind, n);
}

/* The status, or 0: it was closed without an answer. */
static int
ask(const struct scene *scene)
{
	char answer[2048];
	int status = 0;

	assert_true(client_exchange(scene->daemon.port, scene->request, answer, sizeof answer));
	if (answer[0] != '\0')
		assert_int_equal(sscanf(answer, "HTTP/1.1 %d", &status), 1);
	return status;
}

/* Whether an allocation failed. */
static bool
ask_with_a_failure(const struct scene *scene, unsigned long n, int *ret_status)
{
	unsigned long before = atomic_load(&allocations_failed);

	atomic_store(&allocations_left, n);
	*ret_status = ask(scene);
	atomic_store(&allocations_left, 0);
	return atomic_load(&allocations_failed) > before;
}

/* truth: what the service says when it is asked what became of a request; NULL: it is not asked. */
static void
start(struct scene *scene, const char *mode, char *truth)
{
	struct idem_mhd_settings settings;
	struct idem *idem;
	char why[512];

	assert_ok(idem_open("memory:", NULL, &idem, why, sizeof why));
	idem_mhd_settings_init(&settings);
	settings.handler = script_handle;
	settings.completed = script_completed;
	settings.label = true;
	settings.ask = truth != NULL ? script_ask : NULL;
	settings.ask_cls = truth;
	assert_true(daemon_start(&scene->daemon, mode, 0, idem, &settings, NULL));
}

static void
fail_each_of_an_execution(struct scene *scene)
{
	bool failed = true;

	for (unsigned long n = 1; failed; n++) {
		int before = script_executions(), first, again;

		set_key(scene, "new", n);
		failed = ask_with_a_failure(scene, n, &first);
		again = ask(scene);
		if (first == 201)
			assert_true(again == 201 || again == 409);
		if (again == 201)
			assert_int_equal(script_executions() - before, 1);
		else
			assert_int_equal(again, 409); /* nobody knows */
		assert_in_range(script_executions() - before, 0, 1);
		assert_true(failed || (first == 201 && again == 201));
		if (!failed)
			assert_true(n > 15);
	}
}

static void
fail_each_of_a_replay(struct scene *scene)
{
	int before;
	bool failed = true;

	set_key(scene, "done", 0);
	assert_int_equal(ask(scene), 201);
	before = script_executions();
	for (unsigned long n = 1; failed; n++) {
		int status;

		failed = ask_with_a_failure(scene, n, &status);
		assert_true(status == 201 || (failed && (status == 0 || status == 503 || status == 409)));
		assert_int_equal(ask(scene), 201);
	}
	assert_int_equal(script_executions(), before);
}

static void
fail_each_of_a_question(struct scene *scene)
{
	bool failed = true;

	for (unsigned long n = 1; failed; n++) {
		int before = script_executions(), status;

		set_key(scene, "fail", n);
		assert_int_equal(ask(scene), 0); /* in doubt from now on */
		failed = ask_with_a_failure(scene, n, &status);
		assert_true(status == 201 || (failed && (status == 0 || status == 503 || status == 409)));
		assert_int_equal(ask(scene), 201);
		assert_int_equal(script_executions() - before, 1);
		assert_true(failed || n > 15);
	}
}

TEST(without_memory_nothing_is_executed_twice)
{
	static const char *const modes[] = {"threads", "pool"};
	char done[] = "done";

	for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
		struct scene scene;

		start(&scene, modes[i], NULL);
		fail_each_of_an_execution(&scene);
		fail_each_of_a_replay(&scene);
		assert_true(daemon_stop(&scene.daemon));
		start(&scene, modes[i], done);
		fail_each_of_a_question(&scene);
		assert_true(daemon_stop(&scene.daemon));
	}
}

TEST(a_route_that_finds_no_memory_changes_nothing)
{
	struct idem_mhd_settings settings;
	struct idem_mhd *mhd;
	struct idem *idem;
	unsigned long n = 0;
	char why[512];
	int rc;

	assert_ok(idem_open("memory:", NULL, &idem, why, sizeof why));
	idem_mhd_settings_init(&settings);
	settings.handler = script_handle;
	assert_ok(idem_mhd_new(idem, &settings, &mhd));
	do {
		atomic_store(&allocations_left, ++n);
		rc = idem_mhd_route(mhd, "POST /a contract=stripe-webhooks ignore=/try", why, sizeof why);
		atomic_store(&allocations_left, 0);
	} while (rc == IDEM_E_NOMEM && strstr(why, "out of memory") != NULL);
	assert_ok(rc); /* a remnant would be refused as its twin */
	assert_true(n > 3);
	idem_mhd_free(mhd);
	idem_close(idem);
}

TEST(without_memory_no_event_escapes_its_route)
{
	struct scene scene = {
		.request = "POST /b/../a HTTP/1.1\r\nHost: a\r\nAuthorization: a\r\nConnection: close\r\n"
			   "Content-Encoding: gzip\r\nContent-Length: 10\r\n\r\n{\"id\":\"e\"}"};
	int before = script_executions(), status;

	daemon_settings[0] = "route";
	daemon_settings[1] = "POST /a contract=stripe-webhooks";
	start(&scene, "pool", NULL);
	daemon_settings[0] = NULL;
	assert_int_equal(ask(&scene), 201);
	for (unsigned long n = 1; ask_with_a_failure(&scene, n, &status); n++)
		continue;
	assert_int_equal(status, 201);
	assert_int_equal(script_executions() - before, 1);
	assert_true(daemon_stop(&scene.daemon));
}
