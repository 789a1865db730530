/*
 * The index of the LMDB store: whatever happens to it, each cell that lives is found.  A key that is not is
 * executed again.
 */
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "../../../src/stores/shared_lock.h"
#include "bench.h"

#define RELEASED 30
/* The index keeps room for one batch with its riders, which takes 31 buckets. */
#define IDLE_BUCKETS_MAX 35

static void
set_up(struct bench *bench, size_t size)
{
	/* These are many transactions, and no power is cut. */
	bench_make(bench, size, IDEM_LMDB_SYNC_PROCESS);
	bench_open(bench);
}

static struct lmdb_env *
env_of(struct bench *bench)
{
	return idem_lmdb_downcast(bench->crowd.actor.store)->env;
}

static uint64_t
buckets(struct bench *bench)
{
	return atomic_load(&env_of(bench)->run->buckets);
}

static void
assert_all_found(struct bench *bench, uint64_t keys)
{
	char fault[512] = "";

	for (uint64_t key = 0; key < keys; key++)
		assert_int_equal(crowd_ask(&bench->crowd.actor, key), NOTE_COMPLETED);
	if (idem_lmdb_verify(bench->crowd.actor.store, NULL, NULL, fault, sizeof fault) != IDEM_OK)
		fail_msg("%s", fault);
}

TEST(it_grows_with_its_cells)
{
	struct bench bench;

	set_up(&bench, (size_t)16 << 20);
	assert_in_range(buckets(&bench), 1, IDLE_BUCKETS_MAX);
	assert_true(crowd_run(&bench.crowd, CROWD_KEYS));
	assert_in_range(buckets(&bench), 125, 155);
	assert_all_found(&bench, CROWD_KEYS);
	bench_free(&bench);
}

/* Whatever the secret is: chance may have chosen any. */
TEST(ids_that_are_alike_do_not_meet)
{
	struct lmdb_env *env = calloc(1, sizeof *env);

	assert_non_null(env);
	for (unsigned n = 0; n < 128; n++) {
		unsigned counts[16] = {0};

		env->secret = ((uint64_t)1 << n / 2) + n % 2;
		for (unsigned i = 0; i < BATCH_OPS; i++) {
			struct idem_id id = {{0}};

			id.b[IDEM_ID_LEN - 2] = (uint8_t)(i >> 8);
			id.b[IDEM_ID_LEN - 1] = (uint8_t)i;
			counts[idem_lmdb_tag_of(env, &id) % 16]++;
		}
		for (unsigned i = 0; i < 16; i++)
			assert_in_range(counts[i], 1, GROUPS * SLOTS);
	}
	free(env);
}

struct wave {
	struct idem_io ios[BATCH_OPS];
	unsigned waiting;
	bool finished;
};

static struct wave wave;

static void
answered(struct idem_io *io)
{
	(void)io;
	wave.finished = --wave.waiting == 0;
}

/* In an empty store, and with ids that hardly differ: before any of them is committed, all have their places.
 */
TEST(as_many_new_keys_as_one_transaction_takes)
{
	struct bench bench;
	struct idem_store *store;
	bool died;

	set_up(&bench, (size_t)8 << 20);
	store = bench.crowd.actor.store;
	memset(&wave, 0, sizeof wave);
	assert_ok(idem_shared_lock(&env_of(&bench)->run->turn, &died)); /* until all of them are queued */
	for (uint64_t i = 0; i < BATCH_OPS; i++) {
		struct idem_io *io = &wave.ios[i];

		io->id.b[IDEM_ID_LEN - 2] = (uint8_t)(i >> 8);
		io->id.b[IDEM_ID_LEN - 1] = (uint8_t)i;
		io->write = (struct idem_cell){.tag = actor_tag(),
		                               .state = IDEM_LOCKED,
		                               .attempt = 1,
		                               .lease_ms = 60000,
		                               .retain_ms = 3600000};
		io->done = answered;
		wave.waiting++;
		assert_int_equal(store->ops->cas(store, io), IDEM_PENDING);
	}
	idem_shared_unlock(&env_of(&bench)->run->turn);
	assert_ok(idem_poll_loop_run(bench.crowd.actor.loop, &wave.finished, 30000));
	for (unsigned i = 0; i < BATCH_OPS; i++) {
		assert_true(wave.ios[i].applied);
		store->ops->release(store, &wave.ios[i]);
	}
	bench_free(&bench);
}

static void
name_of(const struct bench *bench, const char *file, char name[128])
{
	(void)snprintf(name, 128, "%s/%s", bench->world.path, file);
}

/* By LMDB's own functions, and each with a tag of which the last bits are the same. */
static void
put_cells_that_meet(const char *path, struct place *places, size_t count)
{
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi cells;

	assert_int_equal(mdb_env_create(&env), 0);
	assert_int_equal(mdb_env_set_maxdbs(env, 2), 0);
	assert_int_equal(mdb_env_open(env, path, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, "cells", 0, &cells), 0);
	for (size_t i = 0; i < count; i++) {
		static struct kept nothing;
		MDB_val key = {.mv_size = sizeof places[i].b, .mv_data = places[i].b};
		MDB_val value = {.mv_size = sizeof nothing, .mv_data = &nothing};

		places[i] = (struct place){
			{1, [11] = (uint8_t)i, [14] = (uint8_t)i, [15] = (uint8_t)(16 * i + 1)}};
		assert_int_equal(mdb_put(txn, cells, &key, &value, 0), 0);
	}
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_close(env);
}

/* By chance that happens once in a hundred thousand large stores. */
TEST(a_bucket_that_is_full_when_it_is_made_anew)
{
	struct place places[200] = {0};
	struct bench bench;
	char run[128];

	set_up(&bench, (size_t)8 << 20);
	name_of(&bench, "idem.run", run);
	idem_store_close(bench.crowd.actor.store);
	put_cells_that_meet(bench.world.path, places, 200);
	assert_int_equal(unlink(run), 0);
	bench_open(&bench);
	for (size_t i = 0; i < 200; i++)
		assert_true(idem_lmdb_index_has(env_of(&bench), &places[i]));
	bench_free(&bench);
}

/* ---- it and data.mdb belong together ---- */

/* Each of these in transactions of its own, so that their number is known. */
static void
execute(struct bench *bench, uint64_t first, uint64_t count)
{
	for (uint64_t key = first; key < first + count; key++) {
		struct request request = actor_request(key, 60000, 3600000);
		struct claim claim;

		assert_int_equal(actor_claim(&bench->crowd.actor, &request, &claim), IDEM_EXECUTE);
		assert_int_equal(actor_complete(&bench->crowd.actor, &request, &claim, bytes_of("x")),
		                 IDEM_RECORDED);
	}
}

static void
assert_replayed(struct bench *bench, uint64_t first, uint64_t count)
{
	for (uint64_t key = first; key < first + count; key++) {
		struct request request = actor_request(key, 60000, 3600000);

		assert_int_equal(actor_claim(&bench->crowd.actor, &request, NULL), IDEM_REPLAY);
	}
}

/*
 * As many transactions made it, but others: a backup was restored and used, and then what had been there
 * before came back.
 */
TEST(a_file_of_another_past_gets_an_index_of_its_own)
{
	char data[128], early[128], late[128];
	struct bench bench;
	struct stat st;

	set_up(&bench, (size_t)8 << 20);
	name_of(&bench, "data.mdb", data);
	(void)snprintf(early, sizeof early, "%s/early", bench.world.parent);
	(void)snprintf(late, sizeof late, "%s/late", bench.world.parent);
	execute(&bench, 0, 40);
	idem_store_close(bench.crowd.actor.store);
	copy_file(data, early);
	bench_open(&bench);
	execute(&bench, 100, 40);
	idem_store_close(bench.crowd.actor.store);
	copy_file(data, late);

	assert_int_equal(stat(late, &st), 0);
	assert_int_equal(truncate(early, st.st_size), 0); /* a shorter one would be refused */
	copy_file(early, data);
	bench_open(&bench);
	assert_replayed(&bench, 0, 40);
	execute(&bench, 200, 40);
	idem_store_close(bench.crowd.actor.store);
	copy_file(late, data);
	bench_open(&bench);
	assert_replayed(&bench, 0, 40);
	assert_replayed(&bench, 100, 40);
	bench_free(&bench);
}

/* A backup that was made while the store was used: of what it has, some had gone when the store was closed.
 */
TEST(a_restored_backup_gets_an_index_of_its_own)
{
	struct request request = actor_request(1, 60000, 3600000);
	char data[128], backup[128], copy[160];
	struct bench bench;
	struct claim claim;
	struct stat st;

	set_up(&bench, (size_t)8 << 20);
	name_of(&bench, "data.mdb", data);
	(void)snprintf(backup, sizeof backup, "%s/backup", bench.world.parent);
	(void)snprintf(copy, sizeof copy, "%s/data.mdb", backup);
	assert_int_equal(mkdir(backup, 0700), 0);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(mdb_env_copy(env_of(&bench)->mdb, backup), 0);
	assert_int_equal(actor_settle(&bench.crowd.actor, &request, &claim, IDEM_RELEASE,
	                              (struct idem_bytes){NULL, 0}),
	                 IDEM_RECORDED);
	execute(&bench, 100, 2);
	idem_store_close(bench.crowd.actor.store);
	assert_int_equal(stat(data, &st), 0);
	assert_int_equal(truncate(copy, st.st_size), 0);
	copy_file(copy, data);
	assert_int_equal(unlink(copy), 0);
	assert_int_equal(rmdir(backup), 0);
	bench_open(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_IN_PROGRESS);
	bench_free(&bench);
}

/*
 * What tar(1) or a snapshot makes of a store in use, if only one commit falls between the two files: the
 * index lacks what that commit entered, or what it let go.
 */
TEST(files_of_two_moments_do_not_belong_together)
{
	static const char *const orders[][2] = {{"idem.run", "data.mdb"}, {"data.mdb", "idem.run"}};
	struct request early = actor_request(1, 60000, 3600000), late = actor_request(2, 60000, 3600000);
	char names[2][128], copies[2][128];
	struct bench bench;
	struct claim claim;

	for (int i = 0; i < 2; i++) {
		bool index_first = i == 0;

		set_up(&bench, (size_t)8 << 20);
		for (int n = 0; n < 2; n++) {
			name_of(&bench, orders[i][n], names[n]);
			(void)snprintf(copies[n], sizeof copies[n], "%s/%d", bench.world.parent, n);
		}
		assert_int_equal(actor_claim(&bench.crowd.actor, &early, &claim), IDEM_EXECUTE);
		copy_file(names[0], copies[0]);
		if (index_first)
			assert_int_equal(actor_claim(&bench.crowd.actor, &late, NULL), IDEM_EXECUTE);
		else
			assert_int_equal(actor_settle(&bench.crowd.actor, &early, &claim, IDEM_RELEASE,
			                              (struct idem_bytes){NULL, 0}),
			                 IDEM_RECORDED);
		copy_file(names[1], copies[1]);
		idem_store_close(bench.crowd.actor.store);
		for (int n = 0; n < 2; n++)
			copy_file(copies[n], names[n]);
		bench_open(&bench);
		assert_int_equal(actor_claim(&bench.crowd.actor, index_first ? &late : &early, NULL),
		                 IDEM_IN_PROGRESS);
		bench_free(&bench);
	}
}

/* All of the index but the page that the key is on. */
static void
protect_others(struct lmdb_env *env, const struct idem_id *id)
{
	struct search search = idem_lmdb_index_search(env, idem_lmdb_tag_of(env, id));
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	size_t spared = (size_t)((char *)search.bucket - (char *)env->buckets) / page * page;

	if (mprotect(env->buckets, spared, PROT_READ) != 0 ||
	    mprotect((char *)env->buckets + spared + page, 64 * sizeof *env->buckets, PROT_READ) != 0)
		_exit(1);
}

/* All keys in one transaction.  The first leaves the index; then the process is killed. */
static void
release_and_be_killed(struct bench *bench, const struct claim *claims, const char *data, const char *backup)
{
	struct idem_store *store;
	bool died;

	bench_open(bench);
	store = bench->crowd.actor.store;
	copy_file(data, backup);
	if (idem_shared_lock(&env_of(bench)->run->turn, &died) != IDEM_OK)
		_exit(1);
	memset(&wave, 0, sizeof wave);
	for (uint64_t key = 0; key < RELEASED; key++) {
		struct idem_io *io = &wave.ios[key];

		io->id = actor_request(key, 60000, 3600000).id;
		io->expect = claims[key].owner;
		io->write.tag = actor_tag();
		io->done = answered;
		wave.waiting++;
		if (store->ops->cas(store, io) != IDEM_PENDING)
			_exit(1);
	}
	protect_others(env_of(bench), &wave.ios[0].id);
	idem_shared_unlock(&env_of(bench)->run->turn);
	_exit(idem_poll_loop_run(bench->crowd.actor.loop, &wave.finished, 30000) == IDEM_OK ? 1 : 2);
}

/* What it has was committed; what had left the index by the time of the kill was removed later. */
TEST(a_backup_from_right_before_a_kill_gets_an_index_of_its_own)
{
	static struct claim claims[RELEASED];
	char data[128], backup[128];
	struct bench bench;
	pid_t child;
	int status;

	set_up(&bench, (size_t)8 << 20);
	name_of(&bench, "data.mdb", data);
	(void)snprintf(backup, sizeof backup, "%s/backup", bench.world.parent);
	for (uint64_t key = 0; key < RELEASED; key++) {
		struct request request = actor_request(key, 60000, 3600000);

		assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claims[key]), IDEM_EXECUTE);
	}
	idem_store_close(bench.crowd.actor.store);
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
		release_and_be_killed(&bench, claims, data, backup);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status));
	copy_file(backup, data);
	bench_open(&bench);
	for (uint64_t key = 0; key < RELEASED; key++) {
		struct request request = actor_request(key, 60000, 3600000);

		assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_IN_PROGRESS);
	}
	bench_free(&bench);
}

TEST(an_idem_run_that_lost_its_end_is_made_anew)
{
	struct bench bench;
	char run[128];

	set_up(&bench, (size_t)8 << 20);
	name_of(&bench, "idem.run", run);
	assert_true(crowd_run(&bench.crowd, 1000));
	idem_store_close(bench.crowd.actor.store);
	assert_int_equal(truncate(run, sizeof(struct run)), 0);
	bench_open(&bench);
	assert_all_found(&bench, 1000);
	idem_store_close(bench.crowd.actor.store);
	assert_int_equal(unlink(run), 0);
	bench_open(&bench);
	assert_all_found(&bench, 1000);
	bench_free(&bench);
}

/* ---- what somebody leaves who is killed while it grows ---- */

/* The new bucket has been filled, with whatever, and nobody has heard of it. */
TEST(a_bucket_that_was_being_filled)
{
	struct bench bench;
	uint64_t next;

	set_up(&bench, (size_t)8 << 20);
	assert_true(crowd_run(&bench.crowd, 1000));
	assert_int_equal(pthread_rwlock_wrlock(&env_of(&bench)->gate), 0); /* an idle writer grows it too */
	next = buckets(&bench);
	/* The file has room for it already. */
	assert_true((next + 1) * sizeof(struct bucket) <= env_of(&bench)->run->buckets_len);
	memset(&env_of(&bench)->buckets[next], 0x11, sizeof(struct bucket));
	assert_int_equal(pthread_rwlock_unlock(&env_of(&bench)->gate), 0);
	assert_true(crowd_run(&bench.crowd, 2000));
	assert_true(buckets(&bench) > next);
	assert_all_found(&bench, 2000);
	bench_free(&bench);
}

/* It is in use, and what it took over stands in the old one too. */
TEST(a_bucket_whose_other_half_was_not_yet_cleared)
{
	static struct bucket before[64];
	struct bench bench;
	struct bucket *now;
	uint64_t then, cleared = 0;

	set_up(&bench, (size_t)8 << 20);
	assert_true(crowd_run(&bench.crowd, 1000));
	then = buckets(&bench);
	assert_in_range(then, 1, 64);
	now = env_of(&bench)->buckets;
	memcpy(before, now, then * sizeof *now);
	assert_true(crowd_run(&bench.crowd, 1500));
	assert_true(buckets(&bench) > then);
	for (uint64_t i = 0; i < then * GROUPS * SLOTS; i++) {
		struct group *group = &now[i / SLOTS / GROUPS].groups[i / SLOTS % GROUPS];
		struct group *old = &before[i / SLOTS / GROUPS].groups[i / SLOTS % GROUPS];
		unsigned slot = (unsigned)(i % SLOTS);

		if (group->times[slot] == 0 && old->times[slot] != 0) {
			group->tags[slot] = old->tags[slot];
			group->rests[slot] = old->rests[slot];
			group->times[slot] = old->times[slot];
			cleared++;
		}
	}
	assert_true(cleared > 0);
	assert_all_found(&bench, 1500);
	assert_true(crowd_run(&bench.crowd, CROWD_KEYS));
	assert_all_found(&bench, CROWD_KEYS);
	bench_free(&bench);
}

/* ---- keys that come and go ---- */

/* A client that is told to try again later does so, again and again, and each time its key is released. */
TEST(a_key_that_is_released_again_and_again_leaves_nothing_behind)
{
	struct request request = actor_request(1, 60000, 86400000);
	struct bench bench;

	set_up(&bench, (size_t)8 << 20);
	for (int i = 0; i < 1000; i++) {
		struct claim claim;

		assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claim), IDEM_EXECUTE);
		assert_int_equal(actor_settle(&bench.crowd.actor, &request, &claim, IDEM_RELEASE,
		                              (struct idem_bytes){NULL, 0}),
		                 IDEM_RECORDED);
	}
	assert_in_range(buckets(&bench), 1, IDLE_BUCKETS_MAX);
	bench_free(&bench);
}

TEST(what_is_over_makes_room_for_others)
{
	struct bench bench;

	set_up(&bench, (size_t)8 << 20);
	for (uint64_t turn = 0; turn < 20; turn++) {
		for (uint64_t i = 0; i < 80; i++) {
			struct request request = actor_request(1000 * turn + i, 1000, 10000);

			assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_EXECUTE);
		}
		lmdb_world_advance(&bench.world, 20000);
	}
	assert_in_range(buckets(&bench), 1, IDLE_BUCKETS_MAX);
	bench_free(&bench);
}

/* ---- processes ---- */

/* Another one, with a larger store, makes it longer than what this one has mapped. */
TEST(who_has_mapped_less_finds_what_others_enter)
{
	struct bench bench;
	pid_t child;
	int status;

	set_up(&bench, (size_t)1 << 20);
	assert_int_equal(pthread_rwlock_rdlock(&env_of(&bench)->gate),
	                 0); /* so that nothing is mapped anew yet */
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		bench.world.size = (size_t)64 << 20;
		bench_open(&bench);
		/* At first as many as no store of 1 MB has. */
		idem_lmdb_index_grow(env_of(&bench), 20000);
		_exit(crowd_run(&bench.crowd, CROWD_KEYS) ? 0 : 1);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_true(buckets(&bench) > env_of(&bench)->buckets_mapped);
	assert_int_equal(pthread_rwlock_unlock(&env_of(&bench)->gate), 0);
	assert_all_found(&bench, CROWD_KEYS);
	assert_true(buckets(&bench) <= env_of(&bench)->buckets_mapped);
	bench_free(&bench);
}
