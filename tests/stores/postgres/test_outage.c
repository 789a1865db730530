/* The PostgreSQL server is gone, stopped, or held up: each request gets its error in time, those who run the
 * server are told, connections are not left behind, and all goes on within a second of its return. */
#include <dirent.h>
#include <signal.h>
#include <unistd.h>

#include <libpq-fe.h>

#include "../../../src/stores/postgres/internal.h"
#include "../servers/cases.h"
#include "../tools/postgres_connections.h"

#define TIMEOUT_MS OUTAGE_TIMEOUT_MS
/* For a busy machine. */
#define SLACK_MS 600
/* Where no answer is to fail to come. */
#define PATIENT_MS 10000
#define RECOVERS_WITHIN_MS 1000

void
assert_recovers(struct server_scene *scene)
{
	assert_true(scene_recover(scene) < RECOVERS_WITHIN_MS + SLACK_MS);
}

static void
assert_refuses(struct server_scene *scene)
{
	assert_true(scene_claim_in_time(scene, TIMEOUT_MS) < 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(scene_claim_in_time(scene, 0), IDEM_E_UNAVAILABLE);
}

static void
begin(struct server_scene *scene, uint64_t timeout_ms, const char *options)
{
	scene_make_postgres(scene, NULL);
	scene->world.timeout_ms = timeout_ms;
	scene_open(scene, options);
	(void)scene_recover(scene); /* its first connection may take longer, on a busy machine */
}

/* All connections are there, and have been good for long enough to be made anew at once when they fail. */
static void
settle(struct server_scene *scene)
{
	scene_use_all_connections(scene);
	scene_run(scene, RETRY_MS + 50);
}

static size_t
descriptors(void)
{
	DIR *directory = opendir("/proc/self/fd");
	size_t count = 0;

	assert_non_null(directory);
	while (readdir(directory) != NULL)
		count++;
	(void)closedir(directory);
	return count;
}

void
outage_begin(struct server_scene *scene)
{
	begin(scene, TIMEOUT_MS, "");
}

/* ---- gone ---- */

TEST(a_server_that_was_killed_is_used_again_when_it_is_back)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	size_t before;

	begin(&scene, TIMEOUT_MS, "");
	assert_recovers(&scene);
	settle(&scene);
	before = descriptors();
	for (int i = 0; i < 3; i++) {
		request = scene_key(&scene);
		claim = scene_win(&scene, &request);
		postgres_server_end(&scene.world.postgres, SIGQUIT);
		scene_await_report(&scene, "cannot use the server: ");
		assert_refuses(&scene);
		postgres_server_start_again(&scene.world.postgres);
		assert_recovers(&scene);
		assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("the answer")),
		                 IDEM_RECORDED);
	}
	scene_assert_reported(&scene, "the store works again");
	settle(&scene); /* the other connection comes up too */
	assert_true(descriptors() <= before + 1);
	assert_string_equal(
		postgres_server_say(&scene.world.postgres,
	                            "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'"),
		"2");
	scene_close(&scene);
	postgres_server_await(&scene.world.postgres,
	                      "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'", "0");
	scene_free(&scene);
}

TEST(connections_that_an_administrator_ends_are_made_anew)
{
	struct server_scene scene;

	begin(&scene, TIMEOUT_MS, "");
	for (int i = 0; i < 10; i++) {
		assert_recovers(&scene);
		(void)postgres_server_say(&scene.world.postgres,
		                          "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity "
		                          "WHERE usename = 'gateway'");
	}
	assert_recovers(&scene);
	scene_free(&scene);
}

TEST(where_no_server_is_requests_are_refused_at_once)
{
	struct server_scene scene;
	char uri[64];

	scene_make_postgres(&scene, NULL);
	scene.world.timeout_ms = TIMEOUT_MS;
	(void)snprintf(uri, sizeof uri, "postgres://gateway@127.0.0.1:%u/postgres", free_port());
	scene_open_uri(&scene, uri);
	scene_await_report(&scene, "Connection refused");
	assert_refuses(&scene);
	scene_free(&scene);
}

/* ---- stopped ---- */

TEST(a_stopped_server_holds_nobody_longer_than_the_timeout)
{
	struct server_scene scene;
	struct request request;
	size_t before;

	begin(&scene, TIMEOUT_MS, "&connections=2");
	assert_recovers(&scene);
	settle(&scene);
	before = descriptors();
	postgres_server_signal_all(&scene.world.postgres, SIGSTOP);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_E_INDOUBT);
	for (int i = 0; i < 8; i++)
		assert_true(scene_claim_in_time(&scene, TIMEOUT_MS) < 0);
	scene_assert_reported(&scene, "no connection in time");
	/* A connection that is ended, and the one that asks the server to end what it does, and a bell, for
	 * each. */
	assert_true(descriptors() <= before + 6);
	postgres_server_signal_all(&scene.world.postgres, SIGCONT);
	assert_recovers(&scene);
	/* It came too late, and must not lock the key for nobody. */
	assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_EXECUTE);
	postgres_server_await(&scene.world.postgres,
	                      "SELECT count(*) <= 2 FROM pg_stat_activity WHERE usename = 'gateway'", "t");
	scene_free(&scene);
}

/* ---- held up ---- */

/* Somebody else, in a transaction. */
static PGconn *
begin_transaction(const struct server_scene *scene)
{
	char conninfo[256];
	PGconn *other;

	(void)snprintf(conninfo, sizeof conninfo, "host=%s port=%u user=owner dbname=postgres",
	               scene->world.postgres.directory, scene->world.postgres.port);
	other = PQconnectdb(conninfo);
	PQclear(PQexec(other, "BEGIN"));
	assert_int_equal(PQtransactionStatus(other), PQTRANS_INTRANS);
	return other;
}

TEST(a_cell_that_somebody_holds_delays_its_own_request_alone_and_leaves_no_backend_behind)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	PGconn *other;

	begin(&scene, TIMEOUT_MS, "");
	request = scene_key(&scene);
	claim = scene_win(&scene, &request);
	other = begin_transaction(&scene);
	PQclear(PQexec(other, "SELECT * FROM idem.cells FOR UPDATE"));
	for (int i = 0; i < 3; i++) {
		int rc = actor_complete(&scene.actor, &request, &claim, bytes_of("the answer"));

		assert_true(rc == IDEM_E_INDOUBT || rc == IDEM_E_UNAVAILABLE);
		assert_int_equal(scene_claim_in_time(&scene, TIMEOUT_MS), IDEM_EXECUTE);
	}
	postgres_server_await(&scene.world.postgres,
	                      "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway' "
	                      "AND wait_event_type = 'Lock'",
	                      "0");
	PQfinish(other);
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("the answer")),
	                 IDEM_RECORDED);
	scene_free(&scene);
}

/* In the order in which the store locks cells. */
static int
compare_ids(const void *a, const void *b)
{
	const struct request *one = a, *other = b;

	return memcmp(&one->id, &other->id, sizeof one->id);
}

/* The store skips a locked row, but it must wait for a row that is being inserted. */
static void
hold(PGconn *other, const struct request *request, bool wait)
{
	char statement[320], key[2 * IDEM_ID_LEN + 1];

	for (size_t i = 0; i < IDEM_ID_LEN; i++)
		(void)snprintf(key + 2 * i, 3, "%02x", request->id.b[i]);
	(void)snprintf(statement, sizeof statement,
	               "INSERT INTO idem.cells SELECT substr(i, 1, 16), substr(i, 17), 'doubt', substr(i, "
	               "17), i, 1, "
	               "now(), now(), 0, 0, now(), now(), false, '' FROM decode('%s', 'hex') i",
	               key);
	if (wait)
		PQclear(PQexec(other, statement));
	else
		assert_int_equal(PQsendQuery(other, statement), 1);
}

static void
await_who_waits_for_a_lock(struct server_scene *scene, const char *count)
{
	static const char statement[] =
		"SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'";

	for (int i = 0; strcmp(postgres_server_say(&scene->world.postgres, statement), count) != 0; i++) {
		assert_true(i < 1000);
		scene_run(scene, 10);
	}
}

static size_t answers;

static void
count_answer(struct idem_io *io)
{
	(void)io;
	answers++;
}

/* Of two transactions that wait for each other PostgreSQL ends the one that was the last to begin to wait:
 * ours, which holds the first cell and has had to wait for the second one. */
TEST(writes_that_deadlock_with_somebody_else_are_made_again)
{
	struct server_scene scene;
	struct request requests[3];
	struct idem_io ios[3] = {0};
	struct idem_store *store;
	PGconn *one, *other;

	scene_make_postgres(&scene, NULL);
	scene.world.timeout_ms = PATIENT_MS;
	(void)postgres_server_say(&scene.world.postgres, "ALTER ROLE gateway SET deadlock_timeout = '10ms'");
	(void)postgres_server_say(&scene.world.postgres, "ALTER ROLE owner SET deadlock_timeout = '60s'");
	scene_open(&scene, "&connections=1");
	store = scene.actor.store;
	for (int i = 0; i < 3; i++)
		requests[i] = scene_key(&scene);
	qsort(requests, 3, sizeof *requests, compare_ids);
	for (int i = 0; i < 3; i++) {
		ios[i] = (struct idem_io){.id = requests[i].id, .done = count_answer};
		ios[i].write = (struct idem_cell){
			.tag = actor_tag(), .state = IDEM_STORED, .attempt = 1, .retain_ms = TTL_MS};
	}
	one = begin_transaction(&scene);
	other = begin_transaction(&scene);
	hold(one, &requests[1], true);
	hold(other, &requests[2], true);
	answers = 0;
	for (int i = 0; i < 3; i++)
		assert_int_equal(store->ops->cas(store, &ios[i]), IDEM_PENDING);
	await_who_waits_for_a_lock(&scene, "1");
	hold(other, &requests[0], false);
	await_who_waits_for_a_lock(&scene, "2");
	PQfinish(one);
	PQclear(PQgetResult(other)); /* it has the first cell now: ours was ended */
	assert_int_equal(answers, 0);
	PQfinish(other);
	for (int i = 0; i < 1000 && answers < 3; i++)
		scene_run(&scene, 10);
	for (int i = 0; i < 3; i++) {
		assert_int_equal(ios[i].status, IDEM_OK);
		assert_true(ios[i].applied);
		store->ops->release(store, &ios[i]);
	}
	assert_string_equal(scene.world.report, "");
	scene_free(&scene);
}

/* ---- woken ---- */

static bool woken;

static void
wake(struct idem_watch *watch)
{
	(void)watch;
	woken = true;
}

static void
await_listener(struct server_scene *scene)
{
	scene_await_server(scene,
	                   "SELECT 'listens' FROM pg_stat_activity WHERE usename = 'gateway' AND "
	                   "state = 'idle' AND (query LIKE 'LISTEN%' OR query = 'SELECT 1')",
	                   "listens");
}

static int woken_count;

static void
wake_one(struct idem_watch *watch)
{
	(void)watch;
	woken_count++;
}

TEST(who_waits_is_woken_though_the_connection_that_listens_was_ended)
{
	struct server_scene scene;
	struct idem_watch watch = {.changed = wake};
	struct idem_store *store;
	struct actor other = {0};
	struct request request;
	struct claim claim;

	begin(&scene, PATIENT_MS, "");
	store = scene.actor.store;
	other.store = server_world_open(&scene.world, scene.actor.loop);
	other.loop = scene.actor.loop;
	for (int i = 0; i < 3; i++) {
		request = scene_key(&scene);
		claim = scene_win(&scene, &request);
		watch.id = request.id;
		assert_ok(store->ops->watch(store, &watch));
		scene_run(&scene, RETRY_MS + 50); /* see settle() */
		await_listener(&scene);
		assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_IN_PROGRESS);
		woken = false;
		if (i > 0)
			assert_string_equal(
				postgres_server_say(&scene.world.postgres,
			                            "SELECT count(pg_terminate_backend(pid)) > 0 FROM "
			                            "pg_stat_activity WHERE query LIKE 'LISTEN%%' OR "
			                            "query = 'SELECT 1'"),
				"t");
		assert_int_equal(actor_complete(&other, &request, &claim, bytes_of("the answer")),
		                 IDEM_RECORDED);
		assert_ok(idem_poll_loop_run(scene.actor.loop, &woken, RECOVERS_WITHIN_MS));
		store->ops->unwatch(store, &watch);
	}
	idem_store_close(other.store);
	scene_free(&scene);
}

/* More than are looked at in one statement, of which most go on waiting; and nobody is told of the rest. */
TEST(all_of_many_that_wait_are_looked_at)
{
	enum { MANY = 1500 };
	struct server_scene scene;
	struct idem_watch *watches = calloc(MANY, sizeof *watches);
	struct idem_store *store;
	int ended;

	assert_non_null(watches);
	begin(&scene, PATIENT_MS, "");
	store = scene.actor.store;
	for (int i = 0; i < MANY; i++) {
		struct request request = scene_key(&scene);

		(void)scene_win(&scene, &request);
		watches[i] = (struct idem_watch){.id = request.id, .changed = wake_one};
		assert_ok(store->ops->watch(store, &watches[i]));
		assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_IN_PROGRESS);
	}
	woken_count = 0;
	ended = atoi(postgres_server_say(&scene.world.postgres,
	                                 "WITH d AS (DELETE FROM idem.cells WHERE get_byte(key, 15) >= 230 "
	                                 "OR get_byte(key, 15) < 20 RETURNING 1) SELECT count(*) FROM d"));
	assert_in_range(ended, 1, MANY / 2);
	for (int i = 0; i < 2000 && woken_count < ended; i++)
		scene_run(&scene, 10);
	assert_int_equal(woken_count, ended);
	for (int i = 0; i < MANY; i++)
		store->ops->unwatch(store, &watches[i]);
	free(watches);
	scene_free(&scene);
}

TEST(who_waits_is_woken_at_once)
{
	struct server_scene scene;
	struct idem_watch watch = {.changed = wake};
	struct idem_store *store;
	struct actor other = {0};
	uint64_t began_ms, took_ms = UINT64_MAX;

	begin(&scene, PATIENT_MS, "");
	store = scene.actor.store;
	other.store = server_world_open(&scene.world, scene.actor.loop);
	other.loop = scene.actor.loop;
	for (int i = 0; i < 10; i++) {
		struct request request = scene_key(&scene);
		struct claim claim = scene_win(&scene, &request);

		watch.id = request.id;
		assert_ok(store->ops->watch(store, &watch));
		await_listener(&scene);
		assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_IN_PROGRESS);
		woken = false;
		assert_int_equal(actor_complete(&other, &request, &claim, bytes_of("the answer")),
		                 IDEM_RECORDED);
		began_ms = scene_now_ms(&scene);
		assert_ok(idem_poll_loop_run(scene.actor.loop, &woken, RECOVERS_WITHIN_MS));
		if (scene_now_ms(&scene) - began_ms < took_ms)
			took_ms = scene_now_ms(&scene) - began_ms;
		store->ops->unwatch(store, &watch);
	}
	assert_true(took_ms <= 5);
	idem_store_close(other.store);
	scene_free(&scene);
}
