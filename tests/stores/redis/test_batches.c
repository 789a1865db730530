/* The swaps of one turn share a script, and each fares as it would alone. */
#include "../../../src/engine/rider.h"
#include "stage.h"

#define SWAPS 40
#define SAY(...) redis_server_say(&stage.scene.world.redis, __VA_ARGS__)

static struct stage stage;
static struct idem_offer offers[SWAPS];

static struct idem_io *
io_of(size_t i)
{
	return &offers[i].io;
}

static void
start(size_t i)
{
	io_of(i)->status = IDEM_PENDING;
	assert_int_equal(scene_store(&stage)->ops->cas(scene_store(&stage), io_of(i)), IDEM_PENDING);
}

static void
start_all(size_t count)
{
	for (size_t i = 0; i < count; i++)
		start(i);
}

static int
await(size_t i)
{
	for (int turn = 0; turn < 20000 && io_of(i)->status == IDEM_PENDING; turn++)
		scene_run(&stage.scene, 1);
	return io_of(i)->status;
}

/* Prepares claims of new keys, each with a rider. */
static void
make_claims(size_t count)
{
	for (size_t i = 0; i < count; i++) {
		struct request request = scene_key(&stage.scene);
		struct idem_rider rider = {.id = scene_key(&stage.scene).id,
		                           .cell = {.tag = actor_tag(),
		                                    .state = IDEM_STORED,
		                                    .attempt = 1,
		                                    .retain_ms = 2 * TTL_MS,
		                                    .payload = bytes_of("pin")}};

		offers[i] = (struct idem_offer){.io = {.id = request.id, .want_payload = true, .done = done}};
		io_of(i)->write = (struct idem_cell){.tag = actor_tag(),
		                                     .state = IDEM_LOCKED,
		                                     .attempt = 1,
		                                     .lease_ms = LEASE_MS,
		                                     .retain_ms = TTL_MS,
		                                     .fingerprint = request.fingerprint};
		idem_offer_rider(&offers[i], &rider);
	}
}

/* Turns claims into their records. */
static void
make_records(size_t count, struct idem_bytes response)
{
	for (size_t i = 0; i < count; i++) {
		struct idem_io *io = io_of(i);

		io->done = done;
		io->expect = io->write.tag;
		io->write.tag = actor_tag();
		io->write.state = IDEM_STORED;
		io->write.lease_ms = 0;
		io->write.payload = response;
	}
}

/* Another user writes a record. */
static void
put(const struct idem_id *id, const struct idem_fingerprint *fingerprint, struct idem_bytes response)
{
	struct idem_io io = {.id = *id,
	                     .write = {.tag = actor_tag(),
	                               .state = IDEM_STORED,
	                               .attempt = 1,
	                               .retain_ms = TTL_MS,
	                               .fingerprint = *fingerprint,
	                               .payload = response}};

	assert_ok(actor_cas(&stage.owner, &io));
	assert_true(io.applied);
}

/* Tells whether another user finds that cell, with its payload and its time to live. */
static bool
is_stored(const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_io io = {.id = *id, .write.fingerprint = cell->fingerprint, .want_payload = true};
	bool is_there;

	assert_ok(actor_cas(&stage.owner, &io));
	is_there = !io.applied && memcmp(&io.seen.tag, &cell->tag, IDEM_TAG_LEN) == 0;
	if (is_there) {
		assert_in_range(io.seen.age_ms, 0, TTL_MS / 2);
		assert_int_equal(io.seen.payload.len, cell->payload.len);
		assert_memory_equal(io.seen.payload.data, cell->payload.data, cell->payload.len);
	}
	stage.owner.store->ops->release(stage.owner.store, &io);
	return is_there;
}

static void
assert_rider(size_t i, bool is_written)
{
	assert_int_equal(offers[i].is_confirmed, is_written);
	assert_int_equal(is_stored(&offers[i].rider.id, &offers[i].rider.cell), is_written);
}

static void
assert_applied(size_t i)
{
	assert_ok(await(i));
	assert_true(io_of(i)->applied);
	assert_true(is_stored(&io_of(i)->id, &io_of(i)->write));
}

static void
assert_finds(size_t i, enum idem_state state, struct idem_bytes payload)
{
	assert_ok(await(i));
	assert_false(io_of(i)->applied);
	assert_int_equal(io_of(i)->seen.state, state);
	assert_int_equal(io_of(i)->seen.payload.len, payload.len);
	assert_memory_equal(io_of(i)->seen.payload.data, payload.data, payload.len);
	scene_store(&stage)->ops->release(scene_store(&stage), io_of(i));
}

/* Runs the swaps in one turn, and returns how many scripts that took. */
static long long
run(size_t count)
{
	long long before = scripts_run(&stage);

	start_all(count);
	for (size_t i = 0; i < count; i++)
		assert_int_not_equal(await(i), IDEM_PENDING);
	return scripts_run(&stage) - before;
}

/* Tells whether batches begin within so many claims. */
static bool
warm_up(int claims)
{
	do {
		make_claims(1);
		start(0);
		(void)await(0);
	} while (!offers[0].is_confirmed && --claims > 0);
	return offers[0].is_confirmed;
}

static void
begin(void)
{
	stage_make_with(&stage, "&batch=on");
	assert_true(warm_up(40));
}

static const char *
name_of(size_t i)
{
	static char name[80] = "idem:";
	char *end = name + strlen("idem:");

	for (size_t at = 0; at < IDEM_ID_LEN; at++)
		end += snprintf(end, 4, "%s%02x", at == IDEM_ID_LEN / 2 ? ":" : "", io_of(i)->id.b[at]);
	return name;
}

TEST(up_to_32_claims_with_their_riders_take_one_script_and_so_do_their_records)
{
	begin();
	for (size_t count = 32; count <= 33; count++) {
		make_claims(count);
		assert_int_equal(run(count), count - 31);
		for (size_t i = 0; i < count; i++) {
			assert_applied(i);
			assert_rider(i, true);
		}
		make_records(count, bytes_of("paid"));
		assert_int_equal(run(count), count - 31);
		for (size_t i = 0; i < count; i++)
			assert_applied(i);
	}
	stage_free(&stage);
}

TEST(each_claim_keeps_its_own_retention_and_rider)
{
	begin();
	make_claims(SWAPS);
	for (size_t i = 0; i < SWAPS; i++) {
		io_of(i)->write.retain_ms *= 1 + i % 5;
		offers[i].rider.cell.retain_ms *= 1 + i / 2 % 2;
		if (i % 3 == 0)
			io_of(i)->done = done; /* withdraws the rider */
	}
	(void)run(SWAPS);
	for (size_t i = 0; i < SWAPS; i++) {
		assert_applied(i);
		assert_rider(i, i % 3 != 0);
	}
	stage_free(&stage);
}

TEST(what_one_claim_finds_does_not_affect_the_others)
{
	enum { NEW, REPLAY, MISMATCH, PINNED, LIST, TEXT, NEWER, LEADER, FOLLOWER, LAST, COUNT };
	static const struct idem_fingerprint other;

	begin();
	make_claims(COUNT);
	put(&io_of(REPLAY)->id, &io_of(REPLAY)->write.fingerprint, bytes_of("paid"));
	put(&io_of(MISMATCH)->id, &other, bytes_of("secret"));
	put(&offers[PINNED].rider.id, &other, bytes_of("pin"));
	assert_string_equal(SAY("LPUSH %s x", name_of(LIST)), "1");
	assert_string_equal(SAY("SET %s x", name_of(TEXT)), "OK");
	put(&io_of(NEWER)->id, &other, bytes_of(""));
	(void)SAY("SETRANGE %s 5 2", name_of(NEWER));
	io_of(LEADER)->id = io_of(FOLLOWER)->id;
	io_of(LEADER)->write.fingerprint = io_of(FOLLOWER)->write.fingerprint;
	assert_int_equal(run(COUNT), 1 + 3); /* the three that are no cells are sent again */
	assert_applied(NEW);
	assert_finds(REPLAY, IDEM_STORED, bytes_of("paid"));
	assert_finds(MISMATCH, IDEM_STORED, bytes_of(""));
	assert_applied(PINNED);
	assert_int_equal(await(LIST), IDEM_E_CORRUPT);
	assert_int_equal(await(TEXT), IDEM_E_CORRUPT);
	assert_int_equal(await(NEWER), IDEM_E_VERSION);
	assert_applied(LEADER);
	assert_finds(FOLLOWER, IDEM_LOCKED, bytes_of(""));
	assert_applied(LAST);
	for (size_t i = 0; i < COUNT; i++)
		assert_rider(i, i == NEW || i == LEADER || i == LAST);
	stage_free(&stage);
}

/* Returns how often the server has run TIME and SET, also within scripts. */
static long
count_writing_calls(void)
{
	const char *stats = SAY("INFO commandstats");
	const char *time = strstr(stats, "cmdstat_time:calls="), *set = strstr(stats, "cmdstat_set:calls=");

	assert_non_null(time);
	assert_non_null(set);
	return strtol(strchr(time, '=') + 1, NULL, 10) + strtol(strchr(set, '=') + 1, NULL, 10);
}

TEST(a_single_claim_only_reads_a_cell_that_exists)
{
	static const struct idem_fingerprint other;
	long calls;

	begin();
	for (int is_same = 0; is_same <= 1; is_same++) {
		make_claims(1);
		put(&io_of(0)->id, is_same ? &io_of(0)->write.fingerprint : &other, bytes_of("paid"));
		calls = count_writing_calls();
		assert_int_equal(run(1), 1);
		assert_int_equal(count_writing_calls(), calls);
		assert_finds(0, IDEM_STORED, bytes_of(is_same ? "paid" : ""));
		assert_rider(0, false);
	}
	make_claims(1);
	assert_string_equal(SAY("LPUSH %s x", name_of(0)), "1");
	assert_int_equal(run(1), 2); /* it is no cell, so it is sent again */
	assert_int_equal(await(0), IDEM_E_CORRUPT);
	assert_rider(0, false);
	stage_free(&stage);
}

TEST(of_two_claims_with_one_rider_only_the_first_gets_it)
{
	begin();
	make_claims(2);
	offers[1].rider.id = offers[0].rider.id;
	assert_int_equal(run(2), 1);
	assert_applied(1);
	assert_rider(0, true);
	assert_rider(1, false);
	stage_free(&stage);
}

TEST(a_record_replaces_only_the_lock_that_it_expects)
{
	begin();
	make_claims(5);
	(void)run(5);
	make_records(5, bytes_of("paid"));
	io_of(1)->expect.b[IDEM_TAG_LEN - 1] ^= 1;
	(void)SAY("DEL %s", name_of(2));
	(void)SAY("DEL %s", name_of(3));
	(void)SAY("LPUSH %s x", name_of(3));
	assert_int_equal(run(5), 1 + 3);
	assert_applied(0);
	assert_finds(1, IDEM_LOCKED, bytes_of(""));
	assert_finds(2, IDEM_ABSENT, bytes_of(""));
	assert_int_equal(await(3), IDEM_E_CORRUPT);
	assert_applied(4);
	stage_free(&stage);
}

/* These are around the limits of one read, of a record in a batch, and of a whole reply. */
TEST(responses_of_any_length_are_recorded_and_replayed_whole)
{
	static const size_t lengths[] = {0, 847, 848, 849, 4096, 4097, 150000};

	begin();
	for (size_t at = 0; at < sizeof lengths / sizeof *lengths; at++) {
		void *data = payload_make(at, lengths[at] + 1);
		struct idem_bytes response = {data, lengths[at]};
		uint64_t first_key = stage.scene.next_key;

		make_claims(10);
		(void)run(10);
		make_records(10, response);
		(void)run(10);
		stage.scene.next_key = first_key;
		make_claims(10);
		assert_int_equal(run(10), response.len < 150000 ? 1 : 1 + 3);
		for (size_t i = 0; i < 10; i++)
			assert_finds(i, IDEM_STORED, response);
		free(data);
	}
	stage_free(&stage);
}

TEST(only_a_record_that_somebody_awaits_is_published_and_it_stands_if_that_fails)
{
	begin();
	for (int is_denied = 0; is_denied < 2; is_denied++) {
		make_claims(3);
		io_of(1)->write.lease_ms++; /* a waiter's mark */
		(void)run(3);
		make_records(3, bytes_of("paid"));
		assert_int_equal(run(3), 1);
		for (size_t i = 0; i < 3; i++)
			assert_applied(i);
		assert_non_null(strstr(SAY("INFO commandstats"), "cmdstat_publish:calls=1,"));
		(void)SAY("ACL SETUSER default -publish");
	}
	scene_assert_reported(&stage.scene, "get no notifications");
	stage_free(&stage);
}

TEST(a_full_server_takes_records_and_gives_replays_but_refuses_claims_and_riders)
{
	begin();
	make_claims(3);
	(void)run(3);
	(void)SAY("CONFIG SET maxmemory 1");
	make_records(3, bytes_of("paid"));
	assert_int_equal(run(3), 1);
	stage.scene.next_key -= 2;
	make_claims(3);
	(void)run(3);
	(void)SAY("CONFIG SET maxmemory 0");
	assert_finds(0, IDEM_STORED, bytes_of("paid"));
	for (size_t i = 1; i < 3; i++) {
		assert_int_equal(await(i), IDEM_E_FULL);
		assert_rider(i, false);
	}
	stage_free(&stage);
}

TEST(batches_begin_though_the_server_took_no_writes_during_the_first_check)
{
	static const char *const settings[] = {"maxmemory", "min-replicas-to-write"};

	for (size_t i = 0; i < 2; i++) {
		stage_make_with(&stage, "&batch=on");
		(void)SAY("CONFIG SET %s 1", settings[i]);
		assert_false(warm_up(40));
		assert_string_equal(SAY("DBSIZE"), "0");
		(void)SAY("CONFIG SET %s 0", settings[i]);
		assert_true(warm_up(70));
		stage_free(&stage);
	}
}

TEST(a_server_that_stops_taking_writes_applies_nothing)
{
	begin();
	make_claims(4);
	(void)run(2);
	make_records(2, bytes_of("paid"));
	(void)SAY("CONFIG SET min-replicas-to-write 1");
	(void)run(4);
	(void)SAY("CONFIG SET min-replicas-to-write 0");
	for (size_t i = 0; i < 4; i++) {
		assert_int_equal(await(i), IDEM_E_UNAVAILABLE);
		assert_false(is_stored(&io_of(i)->id, &io_of(i)->write));
	}
	stage_free(&stage);
}

TEST(a_master_that_has_become_a_replica_is_left_and_gets_batches_again_when_it_is_promoted)
{
	struct redis_server master = {0};

	begin();
	redis_server_start(&master, NULL);
	assert_string_equal(SAY("REPLICAOF 127.0.0.1 %u", master.port), "OK");
	make_claims(3);
	(void)run(3);
	for (size_t i = 0; i < 3; i++)
		assert_true(await(i) < 0 && !offers[i].is_confirmed);
	scene_await_report(&stage.scene, "it is a replica");
	assert_string_equal(SAY("REPLICAOF NO ONE"), "OK");
	(void)scene_recover(&stage.scene);
	assert_true(warm_up(40));
	redis_server_free(&master);
	stage_free(&stage);
}

TEST(after_the_scripts_were_flushed_nothing_fails_and_batches_resume)
{
	begin();
	make_claims(6);
	(void)run(3);
	make_records(3, bytes_of("paid"));
	(void)SAY("SCRIPT FLUSH");
	(void)run(6);
	for (size_t i = 0; i < 6; i++)
		assert_applied(i);
	assert_rider(5, false);
	assert_true(warm_up(70));
	assert_null(strstr(stage.scene.world.report, "batches"));
	stage_free(&stage);
}

TEST(a_lost_reply_leaves_the_batch_in_doubt_and_the_next_connection_is_checked_again)
{
	begin();
	make_claims(SWAPS);
	proxy_cut(stage.proxy, PROXY_TO_CLIENT, 0);
	(void)run(SWAPS);
	for (size_t i = 0; i < SWAPS; i++) {
		assert_int_equal(await(i), IDEM_E_INDOUBT);
		assert_false(offers[i].is_confirmed);
	}
	(void)scene_recover(&stage.scene);
	assert_false(warm_up(1));
	assert_true(warm_up(40));
	stage_free(&stage);
}

TEST(a_cancelled_claim_is_not_touched_again_nor_overtaken_by_its_release)
{
	static const struct idem_offer blank;

	begin();
	make_claims(3);
	start_all(3);
	*io_of(3) = (struct idem_io){.id = io_of(1)->id, .expect = io_of(1)->write.tag, .done = done};
	scene_store(&stage)->ops->cancel(scene_store(&stage), io_of(1));
	memset(&offers[1], 0, sizeof blank);
	start(3);
	assert_applied(0);
	assert_applied(2);
	assert_ok(await(3));
	assert_true(io_of(3)->applied);
	assert_memory_equal(&offers[1], &blank, sizeof blank);
	make_claims(SWAPS);
	start_all(SWAPS); /* closing the store frees a sent batch and an open one */
	stage_free(&stage);
}

/* The loop stands still, so the first claim's deadline passes while its batch is open. */
TEST(a_late_claim_is_discarded_without_failing_a_younger_one)
{
	char uri[512];

	stage_make_with(&stage, "&batch=on");
	scene_close(&stage.scene);
	stage.scene.world.timeout_ms = 1500;
	(void)snprintf(uri, sizeof uri, "unix:%s?connections=1&batch=on", stage.scene.world.redis.socket);
	scene_open_uri(&stage.scene, uri);
	assert_true(warm_up(40));
	make_claims(4);
	start(0);
	/*
	 * The estimate of the server's clock can be off by one timeout.  A gap of 2 s between two calls would
	 * count as a freeze, which gives the first claim new time.
	 */
	for (size_t claim = 3; claim >= 1; claim--) {
		server_world_advance(1000);
		start(claim);
	}
	assert_int_equal(await(0), IDEM_E_UNAVAILABLE);
	assert_applied(1);
	assert_false(is_stored(&io_of(0)->id, &io_of(0)->write));
	assert_rider(0, false);
	stage_free(&stage);
}
