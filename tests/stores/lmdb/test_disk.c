/* Disks that fail or are full: nothing is lost, nothing is said to be stored that is not, and it ends by
 * itself. */
#define _GNU_SOURCE /* memmem() */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"
#include "disk.h"

static void
set_up(struct bench *bench, enum idem_lmdb_sync sync, size_t size)
{
	bench_make(bench, size, sync);
	bench_open(bench);
	disk_watch(bench->data);
}

static void
tear_down(struct bench *bench)
{
	char fault[512] = "";

	assert_int_equal(idem_lmdb_verify(bench->crowd.actor.store, NULL, NULL, fault, sizeof fault),
	                 IDEM_OK);
	bench_free(bench);
}

/* Each key is what its owner was told. */
static void
check_keys(struct actor *actor, const struct crowd *crowd)
{
	for (uint64_t key = 0; key < crowd->keys; key++) {
		enum note told = (enum note)crowd->notes[key], found = crowd_ask(actor, key);

		switch (told) {
		case NOTE_COMPLETED:
		case NOTE_CLAIMED:
			assert_int_equal(found, told);
			break;
		case NOTE_REFUSED:
			assert_int_equal(found, NOTE_NOTHING);
			break;
		case NOTE_UNKNOWN:
			assert_true(found == NOTE_NOTHING || found == NOTE_CLAIMED);
			break;
		case NOTE_CLAIMED_UNKNOWN:
			assert_true(found == NOTE_CLAIMED || found == NOTE_COMPLETED);
			break;
		default:
			fail_msg("key %u had no answer", (unsigned)key);
		}
	}
}

static void
break_and_mend(struct bench *bench, enum disk_fault fault)
{
	assert_true(crowd_run(&bench->crowd, 200));
	assert_int_equal(bench->crowd.refused + bench->crowd.unknown, 0);
	disk_break(fault);
	assert_true(crowd_run(&bench->crowd, 400));
	assert_true(disk_struck() > 0);
	assert_true(bench->crowd.refused + bench->crowd.unknown > 0);
	disk_break(DISK_FINE);
	bench->crowd.refused = bench->crowd.unknown = 0;
}

/* It may take a moment until the files were opened again. */
static void
assert_works_again(struct bench *bench)
{
	uint64_t before;

	for (int i = 0; i < 100; i++) {
		before = bench->crowd.refused + bench->crowd.unknown;
		assert_true(crowd_run(&bench->crowd, bench->crowd.keys + 5));
		if (bench->crowd.refused + bench->crowd.unknown == before)
			return;
		assert_int_equal(idem_poll_loop_run(bench->crowd.actor.loop, NULL, 50), IDEM_PENDING);
	}
	fail_msg("it does not recover: %s", bench->world.report);
}

TEST(a_failed_fsync_acknowledges_nothing_and_the_next_one_heals)
{
	static const enum idem_lmdb_sync syncs[] = {IDEM_LMDB_SYNC_FULL, IDEM_LMDB_SYNC_COMPLETION};
	static const enum disk_fault faults[] = {DISK_SYNC_FAILS, DISK_WRITE_FAILS};
	struct bench bench;

	for (size_t i = 0; i < 4; i++) {
		set_up(&bench, syncs[i / 2], (size_t)8 << 20);
		break_and_mend(&bench, faults[i % 2]);
		assert_non_null(strstr(bench.world.report, "data.mdb"));
		assert_works_again(&bench);
		check_keys(&bench.crowd.actor, &bench.crowd);
		tear_down(&bench);
	}
}

static void
lose_index(struct lmdb_env *env)
{
	memset(env->buckets, 0, atomic_load(&env->run->buckets) * sizeof *env->buckets);
	disk_break_once(DISK_LOSES_PAGES, 0);
}

/* What the index was before comes back from the disk: without a word the keys would be executed again. */
TEST(an_index_that_could_not_be_written_is_made_anew)
{
	struct bench bench;
	enum note found = NOTE_UNKNOWN;

	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)8 << 20);
	assert_true(crowd_run(&bench.crowd, 200));
	lose_index(idem_lmdb_downcast(bench.crowd.actor.store)->env);
	for (int i = 0; i < 100 && found == NOTE_UNKNOWN; i++) {
		found = crowd_ask(&bench.crowd.actor, 0);
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	}
	assert_int_equal(disk_struck(), 1);
	for (uint64_t key = 0; key < 200; key++)
		assert_int_equal(crowd_ask(&bench.crowd.actor, key), NOTE_COMPLETED);
	tear_down(&bench);
}

TEST(pages_that_change_after_a_failed_fsync_hang_nobody_and_lose_no_earlier_claim)
{
	struct request first = actor_request(0, 60000, 3600000), second = actor_request(1, 60000, 3600000);
	struct idem_io io = {.id = second.id, .write = {.state = IDEM_STORED, .retain_ms = 3600000}};
	enum note found = NOTE_UNKNOWN;
	struct copy synced, now;
	struct bench bench;
	int fd;

	io.write.tag = actor_tag();
	io.write.fingerprint = second.fingerprint;
	io.write.payload = bytes_of("a response");
	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)8 << 20);
	assert_int_equal(actor_claim(&bench.crowd.actor, &first, NULL), IDEM_EXECUTE);
	synced = read_file(bench.data);
	disk_break_once(DISK_SYNC_FAILS, 1);
	assert_int_equal(actor_cas(&bench.crowd.actor, &io), IDEM_E_INDOUBT);
	/* A damaged response gives its error without waiting for the disk. */
	now = read_file(bench.data);
	fd = open(bench.data, O_WRONLY);
	assert_true(pwrite(fd, "x", 1, (uint8_t *)memmem(now.bytes, now.len, "response", 8) - now.bytes) > 0);
	disk_break(DISK_SYNC_FAILS);
	assert_int_equal(actor_claim(&bench.crowd.actor, &second, NULL), IDEM_E_CORRUPT);
	disk_break(DISK_FINE);
	/* The kernel restores the meta page that it could not write. */
	assert_true(write(fd, synced.bytes, 2 * (size_t)sysconf(_SC_PAGESIZE)) > 0 && close(fd) == 0);
	for (int i = 0; i < 100 && found == NOTE_UNKNOWN; i++, usleep(50000))
		found = crowd_ask(&bench.crowd.actor, 0);
	assert_int_equal(found, NOTE_CLAIMED);
	free(synced.bytes);
	free(now.bytes);
	tear_down(&bench);
}

/* The writer's clock, which it asks right before it looks for the cells of a batch. */
static struct {
	struct lmdb_env *env;
	uint64_t *clock_ms;
	_Atomic bool armed;
} loss;

static uint64_t
lose_index_and_tell_time(void *data)
{
	(void)data;
	if (pthread_equal(pthread_self(), loss.env->writer) && atomic_exchange(&loss.armed, false))
		lose_index(loss.env);
	return __atomic_load_n(loss.clock_ms, __ATOMIC_SEQ_CST);
}

/* "There is no such claim" would be wrong, and "there is no such key" worse. */
TEST(what_was_looked_for_while_the_index_was_lost_is_not_answered)
{
	struct request request = actor_request(1, 60000, 3600000);
	struct bench bench;
	struct claim claim;
	int answer;

	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)8 << 20);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claim), IDEM_EXECUTE);
	loss.env = idem_lmdb_downcast(bench.crowd.actor.store)->env;
	loss.clock_ms = bench.world.clock_ms;
	loss.env->clock_ms = lose_index_and_tell_time;
	atomic_store(&loss.armed, true);
	answer = actor_complete(&bench.crowd.actor, &request, &claim, bytes_of("x"));
	for (int i = 0; i < 100 && answer == IDEM_E_UNAVAILABLE; i++) {
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
		answer = actor_complete(&bench.crowd.actor, &request, &claim, bytes_of("x"));
	}
	assert_int_equal(answer, IDEM_RECORDED);
	assert_int_equal(disk_struck(), 1);
	tear_down(&bench);
}

static void
assert_all_completed(struct bench *bench, uint64_t keys)
{
	for (uint64_t key = 0; key < keys; key++)
		assert_int_equal(crowd_ask(&bench->crowd.actor, key), NOTE_COMPLETED);
}

/* All that is behind the header comes back from the disk as it was at first. */
static void
empty_index(int fd)
{
	struct stat st;

	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(ftruncate(fd, sizeof(struct run)), 0);
	assert_int_equal(ftruncate(fd, st.st_size), 0);
}

/* The system tells it to the first who asks: also if that is a sync of the header, and opening fails. */
TEST(an_index_that_was_lost_while_nobody_used_it_is_made_anew)
{
	static const enum idem_lmdb_sync syncs[] = {IDEM_LMDB_SYNC_FULL, IDEM_LMDB_SYNC_PROCESS};
	struct bench bench;
	char name[128];
	int fd;

	for (size_t i = 0; i < 2; i++) {
		set_up(&bench, syncs[i], (size_t)8 << 20);
		assert_true(crowd_run(&bench.crowd, 200));
		bench_close(&bench);
		(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
		fd = open(name, O_RDWR);
		assert_true(fd >= 0);
		empty_index(fd);
		assert_int_equal(close(fd), 0);
		disk_break_once(DISK_LOSES_PAGES, 0);
		bench.crowd.actor.store = lmdb_world_open(&bench.world, bench.crowd.actor.loop);
		if (bench.crowd.actor.store == NULL)
			bench_open(&bench);
		assert_int_equal(disk_struck(), 1);
		assert_all_completed(&bench, 200);
		tear_down(&bench);
	}
}

/* Somebody tries an old copy, which cannot be opened, and puts back what was there. */
TEST(an_index_of_a_file_that_was_not_opened_is_not_anothers)
{
	char data[128], early[128], late[128];
	struct bench bench;
	struct stat st;

	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)8 << 20);
	(void)snprintf(data, sizeof data, "%s/data.mdb", bench.world.path);
	(void)snprintf(early, sizeof early, "%s/early", bench.world.parent);
	(void)snprintf(late, sizeof late, "%s/late", bench.world.parent);
	bench_close(&bench);
	copy_file(data, early);
	bench_open(&bench);
	assert_true(crowd_run(&bench.crowd, 200));
	bench_close(&bench);
	copy_file(data, late);
	assert_int_equal(stat(late, &st), 0);
	assert_int_equal(truncate(early, st.st_size), 0); /* a shorter one would be refused */
	copy_file(early, data);
	disk_break(DISK_SYNC_FAILS);
	assert_null(lmdb_world_open(&bench.world, bench.crowd.actor.loop));
	assert_true(disk_struck() > 0);
	disk_break(DISK_FINE);
	copy_file(late, data);
	bench_open(&bench);
	assert_all_completed(&bench, 200);
	tear_down(&bench);
}

/* What is stored is still replayed, and completions find the pages that were kept for them. */
TEST(a_full_disk_refuses_new_keys_and_damages_nothing)
{
	struct bench bench;

	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)64 << 20);
	break_and_mend(&bench, DISK_IS_FULL);
	if (strstr(bench.world.report, "its file system") == NULL)
		fail_msg("%s", bench.world.report);
	assert_int_equal(bench.crowd.unknown, 0);
	assert_works_again(&bench);
	assert_non_null(strstr(bench.world.report, "works again"));
	check_keys(&bench.crowd.actor, &bench.crowd);
	tear_down(&bench);
}

/* Another process makes the map larger than this one can: LMDB has given the old one away by then. */
static int
fill_in_child(struct bench *bench)
{
	struct crowd crowd = {.keys = 1000};
	struct lmdb_world world = bench->world;

	disk_break(DISK_FINE);
	world.size = (size_t)64 << 20;
	if (idem_poll_loop_new(&crowd.actor.loop) != IDEM_OK)
		return 1;
	crowd.actor.store = lmdb_world_open(&world, crowd.actor.loop);
	if (crowd.actor.store == NULL || !crowd_run(&crowd, 4000) || crowd.refused + crowd.unknown > 0)
		return 1;
	idem_store_close(crowd.actor.store);
	idem_poll_loop_free(crowd.actor.loop);
	return 0;
}

TEST(a_map_that_cannot_grow_closes_the_store_until_it_can)
{
	struct bench bench;
	struct idem_store *larger;
	pid_t child;
	int status;

	set_up(&bench, IDEM_LMDB_SYNC_FULL, (size_t)1 << 20);
	assert_true(crowd_run(&bench.crowd, 50));
	disk_break(DISK_MAP_FAILS); /* the sweep may be the first to need the larger map */
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
		_exit(fill_in_child(&bench));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_true(crowd_run(&bench.crowd, 100));
	assert_true(disk_struck() > 0);
	assert_int_equal(bench.crowd.refused, 50);
	disk_break(DISK_FINE);
	for (int i = 0; i < 100 && crowd_ask(&bench.crowd.actor, 0) != NOTE_COMPLETED; i++)
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	bench.world.size = (size_t)64 << 20; /* alone it had but what it asked for, and that is full */
	larger = lmdb_world_open(&bench.world, bench.crowd.actor.loop);
	assert_non_null(larger);
	assert_works_again(&bench);
	check_keys(&bench.crowd.actor, &bench.crowd);
	idem_store_close(larger);
	tear_down(&bench);
}
