/* A full map: new keys are refused, what runs can end, what is over makes room, and a larger size helps at
 * once. */
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "../../support/test.h"
#include "../tools/actor.h"
#include "../tools/lmdb_world.h"

#define LEASE_MS 1000
#define TTL_MS 12000

struct bench {
	struct lmdb_world world;
	struct actor actor;
	uint64_t next_key;
};

static void
open_store(struct bench *bench)
{
	assert_ok(idem_poll_loop_new(&bench->actor.loop));
	bench->actor.store = lmdb_world_open(&bench->world, bench->actor.loop);
	assert_non_null(bench->actor.store);
}

static void
close_store(struct bench *bench)
{
	idem_store_close(bench->actor.store);
	idem_poll_loop_free(bench->actor.loop);
}

static void
set_up(struct bench *bench, size_t size)
{
	memset(bench, 0, sizeof *bench);
	/* These are many transactions, and no power is cut. */
	assert_true(lmdb_world_make(&bench->world, size, IDEM_LMDB_SYNC_PROCESS));
	open_store(bench);
}

static void
tear_down(struct bench *bench)
{
	char fault[512] = "";

	assert_int_equal(idem_lmdb_verify(bench->actor.store, NULL, NULL, fault, sizeof fault), IDEM_OK);
	close_store(bench);
	lmdb_world_free(&bench->world);
}

static int
execute(struct bench *bench, size_t len)
{
	struct request request = actor_request(bench->next_key, LEASE_MS, TTL_MS);
	struct claim claim;
	int verdict = actor_claim(&bench->actor, &request, &claim);
	void *bytes;

	if (verdict != IDEM_EXECUTE)
		return verdict;
	bytes = payload_make(bench->next_key++, len);
	verdict = actor_complete(&bench->actor, &request, &claim, (struct idem_bytes){bytes, len});
	free(bytes);
	return verdict;
}

/* The number of keys that found room. */
static uint64_t
fill(struct bench *bench, size_t len)
{
	uint64_t first = bench->next_key;
	int verdict;

	do
		verdict = execute(bench, len);
	while (verdict == IDEM_RECORDED);
	if (verdict != IDEM_E_FULL)
		fail_msg("%s: %s", idem_strerror(verdict), bench->world.report);
	return bench->next_key - first;
}

static void
assert_all_replay(struct bench *bench, uint64_t from, size_t len)
{
	for (uint64_t key = from; key < bench->next_key; key++) {
		struct request request = actor_request(key, LEASE_MS, TTL_MS);
		struct claim claim;

		assert_int_equal(actor_claim(&bench->actor, &request, &claim), IDEM_REPLAY);
		assert_true(payload_is(claim.found.payload, key, len));
		claim_free(&claim);
	}
}

TEST(a_full_store_refuses_new_keys_and_keeps_what_it_has)
{
	static const size_t lens[] = {0, 200, 3000, 100000};
	struct bench bench;

	for (size_t i = 0; i < sizeof lens / sizeof *lens; i++) {
		set_up(&bench, (size_t)4 << 20);
		assert_true(fill(&bench, lens[i]) > 10);
		assert_non_null(strstr(bench.world.report, bench.world.path));
		assert_non_null(strstr(bench.world.report, "raise its size from 4m"));
		assert_all_replay(&bench, 0, lens[i]);
		tear_down(&bench);
	}
}

TEST(what_runs_when_the_store_becomes_full_can_still_complete)
{
	struct request requests[50];
	struct claim claims[50];
	struct bench bench;

	set_up(&bench, (size_t)4 << 20);
	for (int i = 0; i < 50; i++) {
		requests[i] = actor_request(1000000 + (uint64_t)i, LEASE_MS, TTL_MS);
		assert_int_equal(actor_claim(&bench.actor, &requests[i], &claims[i]), IDEM_EXECUTE);
	}
	(void)fill(&bench, 200);
	for (int i = 0; i < 50; i++)
		assert_int_equal(actor_complete(&bench.actor, &requests[i], &claims[i], bytes_of("done")),
		                 IDEM_RECORDED);
	tear_down(&bench);
}

TEST(what_is_over_makes_room_again_and_again)
{
	struct bench bench;
	struct idem_lmdb_usage usage;
	uint64_t first, again;

	set_up(&bench, (size_t)4 << 20);
	first = fill(&bench, 200);
	for (int i = 0; i < 5; i++) {
		lmdb_world_advance(&bench.world, 2 * (LEASE_MS + TTL_MS));
		again = fill(&bench, 200);
		assert_true(again > first * 8 / 10);
		assert_all_replay(&bench, bench.next_key - again, 200);
	}
	assert_ok(idem_lmdb_usage(bench.actor.store, &usage));
	assert_true(usage.bytes_file <= usage.bytes_total);
	assert_true(usage.cells < first * 2);
	tear_down(&bench);
}

/* One that removed all of them at once would keep whoever writes meanwhile waiting. */
#define STEP_MAX 200

static size_t
commits(struct bench *bench)
{
	MDB_envinfo info;

	assert_int_equal(mdb_env_info(idem_lmdb_downcast(bench->actor.store)->env->mdb, &info), 0);
	return info.me_last_txnid;
}

TEST(a_store_that_nobody_writes_to_becomes_empty_by_itself_in_small_steps)
{
	struct bench bench;
	struct idem_lmdb_usage usage;
	size_t before, keys;

	set_up(&bench, (size_t)4 << 20);
	keys = fill(&bench, 200);
	before = commits(&bench);
	lmdb_world_advance(&bench.world, 2 * (LEASE_MS + TTL_MS));
	for (int i = 0; i < 100; i++) {
		assert_ok(idem_lmdb_usage(bench.actor.store, &usage));
		if (usage.cells == 0)
			break;
		assert_int_equal(idem_poll_loop_run(bench.actor.loop, NULL, 100), IDEM_PENDING);
	}
	if (usage.cells != 0)
		fail_msg("%u are left: %s", (unsigned)usage.cells, bench.world.report);
	assert_true(keys > 10 * STEP_MAX);
	assert_true(commits(&bench) - before >= keys / STEP_MAX);
	tear_down(&bench);
}

/* The worked example of docs/operate/lmdb.md: so many records at a time, and what they take. */
#define LIVE 6000
#define RECORD_LEN 337
#define NEEDED ((size_t)LIVE * 570 * 13 / 10)

static void
run_steadily(struct bench *bench, unsigned keys)
{
	struct idem_lmdb_usage usage;

	for (unsigned i = 0; i < keys; i++) {
		if (execute(bench, RECORD_LEN) != IDEM_RECORDED)
			fail_msg("after %u records: %s", (unsigned)bench->next_key, bench->world.report);
		lmdb_world_advance(&bench->world, TTL_MS / LIVE);
	}
	assert_ok(idem_lmdb_usage(bench->actor.store, &usage));
	print_message("after %u records the file has %u%% of what the formula says\n",
	              (unsigned)bench->next_key, (unsigned)(100 * usage.bytes_file / NEEDED));
	assert_true(usage.bytes_file <= NEEDED);
}

TEST(under_a_steady_load_the_file_stays_as_large_as_the_formula_says)
{
	struct bench bench;

	set_up(&bench, (size_t)64 << 20);
	for (int lives = 0; lives < 3; lives++)
		run_steadily(&bench, LIVE);
	tear_down(&bench);
	set_up(&bench, NEEDED); /* and nothing is refused there */
	run_steadily(&bench, 2 * LIVE);
	tear_down(&bench);
}

TEST(a_larger_size_helps_at_once)
{
	struct bench bench;
	struct idem_store *second;
	uint64_t first;

	set_up(&bench, (size_t)2 << 20);
	first = fill(&bench, 200);
	bench.world.size = (size_t)16 << 20;
	second = lmdb_world_open(&bench.world, bench.actor.loop);
	assert_non_null(second);
	assert_true(fill(&bench, 200) > first * 3);
	assert_all_replay(&bench, 0, 200);
	idem_store_close(second);
	tear_down(&bench);
}

/* A child with a larger size fills more than its parent has mapped. */
static int
fill_in_child(struct bench *bench, size_t size, int keys, size_t len)
{
	struct bench child = {.world = bench->world, .next_key = bench->next_key};

	child.world.size = size;
	if (idem_poll_loop_new(&child.actor.loop) != IDEM_OK)
		return 1;
	child.actor.store = lmdb_world_open(&child.world, child.actor.loop);
	for (int i = 0; child.actor.store != NULL && i < keys; i++)
		if (execute(&child, len) != IDEM_RECORDED)
			return 1;
	idem_store_close(child.actor.store);
	return child.actor.store == NULL;
}

static void
outgrow(struct bench *bench, int keys, size_t len)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0)
		_exit(fill_in_child(bench, (size_t)32 << 20, keys, len));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	bench->next_key += (uint64_t)keys;
}

TEST(others_follow_who_made_the_map_larger)
{
	struct bench bench;

	set_up(&bench, (size_t)2 << 20);
	(void)execute(&bench, 200);
	outgrow(&bench, 10000, 200);
	assert_all_replay(&bench, 0, 200);
	for (int i = 0; i < 100; i++)
		assert_int_equal(execute(&bench, 200), IDEM_RECORDED);
	tear_down(&bench);
}

struct question {
	struct idem_io io;
	bool answered;
};

static void
is_answered(struct idem_io *io)
{
	((struct question *)(void *)io)->answered = true;
}

/* Stands for a thread that holds the gate for long: the writer waiting for the disk, or idem verify. */
struct holder {
	int (*lock)(pthread_rwlock_t *gate);
	pthread_rwlock_t *gate;
	pthread_barrier_t meeting;
};

static void *
hold(void *data)
{
	struct holder *holder = data;

	(void)holder->lock(holder->gate);
	(void)pthread_barrier_wait(&holder->meeting);
	(void)pthread_barrier_wait(&holder->meeting);
	(void)pthread_rwlock_unlock(holder->gate);
	return NULL;
}

static void
ask_while_it_is_held(struct bench *bench, struct holder *holder)
{
	struct request request = actor_request(0, LEASE_MS, TTL_MS);
	struct question question = {{.id = request.id, .want_payload = true, .done = is_answered}, false};
	struct idem_store *store = bench->actor.store;
	pthread_t thread;

	question.io.write = (struct idem_cell){.tag = actor_tag(), .state = IDEM_LOCKED, .attempt = 1};
	question.io.write.fingerprint = request.fingerprint;
	holder->gate = &idem_lmdb_downcast(store)->env->gate;
	assert_int_equal(pthread_barrier_init(&holder->meeting, NULL, 2), 0);
	assert_int_equal(pthread_create(&thread, NULL, hold, holder), 0);
	(void)pthread_barrier_wait(&holder->meeting);
	outgrow(bench, 50, 100000);
	assert_int_equal(store->ops->cas(store, &question.io), IDEM_PENDING);
	outgrow(bench, 50, 200); /* other processes can write while this one waits for the gate */
	(void)pthread_barrier_wait(&holder->meeting);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_ok(idem_poll_loop_run(bench->actor.loop, &question.answered, 30000));
	assert_int_equal(question.io.seen.state, IDEM_STORED);
	assert_true(payload_is(question.io.seen.payload, 0, 200));
	store->ops->release(store, &question.io);
	(void)pthread_barrier_destroy(&holder->meeting);
}

TEST(who_asks_while_the_files_are_mapped_anew_does_not_wait_for_the_disk)
{
	struct holder commits = {.lock = pthread_rwlock_rdlock}, opens = {.lock = pthread_rwlock_wrlock};
	struct bench bench;

	set_up(&bench, (size_t)2 << 20);
	assert_int_equal(execute(&bench, 200), IDEM_RECORDED);
	ask_while_it_is_held(&bench, &commits);
	ask_while_it_is_held(&bench, &opens);
	tear_down(&bench);
}

TEST(a_response_longer_than_the_store_is_refused)
{
	struct request request = actor_request(1, LEASE_MS, TTL_MS);
	struct claim claim;
	struct bench bench;
	void *bytes = payload_make(1, (size_t)5 << 20);

	set_up(&bench, (size_t)4 << 20);
	assert_int_equal(actor_claim(&bench.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(
		actor_complete(&bench.actor, &request, &claim, (struct idem_bytes){bytes, (size_t)5 << 20}),
		IDEM_E_FULL);
	assert_int_equal(actor_complete(&bench.actor, &request, &claim, bytes_of("short")), IDEM_RECORDED);
	free(bytes);
	tear_down(&bench);
}

enum pins { NO_PINS, ROUTE_PIN, ALL_PINS };

static uint64_t
measure_bytes_per_key(enum pins pins)
{
	const uint64_t keys = 3000;
	struct idem_lmdb_usage usage;
	struct bench bench = {0};

	assert_true(lmdb_world_make(&bench.world, (size_t)8 << 20, IDEM_LMDB_SYNC_PROCESS));
	open_store(&bench);
	for (uint64_t key = 0; key < keys; key++) {
		const struct request request = actor_request(key, 60000, 86400000);
		struct idem_offer offer = actor_make_offer(&request, key);
		struct idem_io pin = {.id = offer.rider.id, .write = offer.rider.cell};
		const struct claim claim = {.owner = offer.io.write.tag, .attempt = 1};

		assert_ok(pins == ALL_PINS ? actor_offer(&bench.actor, &offer)
		                           : actor_cas(&bench.actor, &offer.io));
		if (pins == ROUTE_PIN && key == 0)
			assert_ok(actor_cas(&bench.actor, &pin));
		lmdb_world_advance(&bench.world, 10);
		assert_int_equal(actor_complete(&bench.actor, &request, &claim, bytes_of("paid")),
		                 IDEM_RECORDED);
	}
	assert_ok(idem_lmdb_usage(bench.actor.store, &usage));
	idem_store_close(bench.actor.store);
	idem_poll_loop_free(bench.actor.loop);
	lmdb_world_free(&bench.world);
	return usage.bytes_used / keys;
}

TEST(pins_leave_the_pages_full)
{
	uint64_t plain = measure_bytes_per_key(NO_PINS);

	assert_in_range(measure_bytes_per_key(ROUTE_PIN), plain - 10, plain + 10);
	assert_in_range(measure_bytes_per_key(ALL_PINS), plain + 200, plain + 240);
}
