/*
 * Directories and files that cannot be used: each is an error that names the path and the cure, nothing is
 * made worse, and what is open recovers by itself when the cause is gone.
 */
#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "../../support/test.h"
#include "../tools/crowd.h"
#include "../tools/lmdb_world.h"

#define KEYS 300
#define GAVE_WRONG_ANSWER 42

struct bench {
	struct lmdb_world world;
	struct crowd crowd;
	char data[128]; /* the name of data.mdb */
};

static void
open_store(struct bench *bench)
{
	bench->crowd.actor.store = lmdb_world_open(&bench->world, bench->crowd.actor.loop);
	if (bench->crowd.actor.store == NULL)
		fail_msg("%s", bench->world.why);
}

static void
close_store(struct bench *bench)
{
	idem_store_close(bench->crowd.actor.store);
	bench->crowd.actor.store = NULL;
}

/* A store with some keys in it; open. */
static void
set_up(struct bench *bench)
{
	memset(bench, 0, sizeof *bench);
	assert_true(lmdb_world_make(&bench->world, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL));
	(void)snprintf(bench->data, sizeof bench->data, "%s/data.mdb", bench->world.path);
	assert_ok(idem_poll_loop_new(&bench->crowd.actor.loop));
	open_store(bench);
	assert_true(crowd_run(&bench->crowd, KEYS));
}

static void
assert_whole(struct bench *bench)
{
	char fault[512] = "";

	for (uint64_t key = 0; key < KEYS; key++)
		assert_int_equal(crowd_ask(&bench->crowd.actor, key), NOTE_COMPLETED);
	if (idem_lmdb_verify(bench->crowd.actor.store, NULL, NULL, fault, sizeof fault) != IDEM_OK)
		fail_msg("%s", fault);
}

static void
tear_down(struct bench *bench)
{
	close_store(bench);
	idem_poll_loop_free(bench->crowd.actor.loop);
	lmdb_world_free(&bench->world);
}

static void
assert_refused(struct bench *bench, int status, const char *cure)
{
	struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);
	struct idem_store *store = NULL;
	char why[512] = "", again[512] = "";

	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), status);
	assert_null(store);
	if (strstr(why, options.path == NULL ? "path" : options.path) == NULL || strstr(why, cure) == NULL)
		fail_msg("\"%s\" lacks \"%s\"", why, cure);
	assert_int_equal(idem_lmdb_check(&options, again, sizeof again), status);
	assert_string_equal(again, why);
}

/* ---- copies ---- */

struct copy {
	uint8_t *bytes;
	size_t len;
};

static struct copy
read_file(const char *name)
{
	struct copy copy;
	struct stat st;
	int fd = open(name, O_RDONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(fstat(fd, &st), 0);
	copy.len = (size_t)st.st_size;
	copy.bytes = malloc(copy.len + 1);
	assert_non_null(copy.bytes);
	assert_int_equal(pread(fd, copy.bytes, copy.len, 0), copy.len);
	(void)close(fd);
	return copy;
}

/* Into the same file, as cp(1) does. */
static void
write_file(const char *name, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes, len, 0), len);
	assert_int_equal(ftruncate(fd, (off_t)len), 0);
	(void)close(fd);
}

static void
put_bytes(const char *name, size_t at, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes, len, (off_t)at), len);
	(void)close(fd);
}

/* In one step: nobody finds half of it. */
static void
put_file(const char *name, const struct copy *copy)
{
	char aside[160];

	(void)snprintf(aside, sizeof aside, "%s.new", name);
	write_file(aside, copy->bytes, copy->len);
	assert_int_equal(rename(aside, name), 0);
}

/* ---- when it is opened ---- */

TEST(what_makes_no_sense_is_refused)
{
	struct idem_lmdb_options options;
	struct idem_store *store = NULL;
	struct bench bench;
	char why[512];

	set_up(&bench);
	options = lmdb_world_options(&bench.world, NULL);
	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), IDEM_E_INVALID);
	options = lmdb_world_options(&bench.world, bench.crowd.actor.loop);
	options.path = "";
	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), IDEM_E_INVALID);
	options.path = bench.world.path;
	options.size = 1000;
	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), IDEM_E_INVALID);
	assert_non_null(strstr(why, "from 1m to 16t"));
	options.size = 0;
	options.sync = (enum idem_lmdb_sync)7;
	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), IDEM_E_INVALID);
	assert_null(store);
	tear_down(&bench);
}

TEST(a_missing_parent_and_a_file_are_no_directory)
{
	struct bench bench;

	set_up(&bench);
	close_store(&bench);
	(void)strncat(bench.world.path, "/no/more", sizeof bench.world.path - strlen(bench.world.path) - 1);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "make the directory above it");
	(void)snprintf(bench.world.path, sizeof bench.world.path, "%s/store/data.mdb", bench.world.parent);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "a file is where a directory should be");
	(void)snprintf(bench.world.path, sizeof bench.world.path, "%s/store", bench.world.parent);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);
}

/* In a child, which gives root's rights away. */
static int
open_as_nobody(struct bench *bench)
{
	struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);
	struct idem_store *store;
	char why[512] = "";

	if (geteuid() == 0 && seteuid(65534) != 0)
		return 1;
	if (idem_lmdb_open(&options, &store, why, sizeof why) != IDEM_E_UNAVAILABLE)
		return 2;
	return strstr(why, options.path) == NULL ||
	       strstr(why, "give the directory and all files in it to user id") == NULL;
}

/* Who follows what is said must not shut out whoever uses the store. */
static int
open_what_is_somebody_elses(struct bench *bench)
{
	struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);
	struct idem_store *store;
	char why[512] = "";

	if (geteuid() != 0)
		return 0; /* nobody else can make it so */
	if (chown(options.path, 33, 33) != 0 || seteuid(65534) != 0)
		return 1;
	if (idem_lmdb_open(&options, &store, why, sizeof why) != IDEM_E_UNAVAILABLE)
		return 2;
	return strstr(why, "user id 33 has the directory: run as that user") == NULL ||
	       strstr(why, "chown") != NULL;
}

/* The directory is its own, and it has taken the right to write from itself. */
static int
open_without_the_right_to_write(struct bench *bench)
{
	struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);
	struct idem_store *store;
	char why[512] = "";

	if (geteuid() == 0 && (chown(options.path, 65534, 65534) != 0 || seteuid(65534) != 0))
		return 1;
	if (chmod(options.path, 0500) != 0 ||
	    idem_lmdb_open(&options, &store, why, sizeof why) != IDEM_E_UNAVAILABLE)
		return 2;
	if (strstr(why, options.path) == NULL ||
	    strstr(why, "and the right to write (chmod -R u+rwX)") == NULL)
		return 3;
	if (chmod(options.path, 0700) != 0 || idem_lmdb_open(&options, &store, why, sizeof why) != IDEM_OK)
		return 4;
	idem_store_close(store);
	return 0;
}

static void
assert_child_is_told(int (*try)(struct bench *bench), struct bench *bench)
{
	int status;
	pid_t child = fork();

	assert_true(child >= 0);
	if (child == 0)
		_exit(try(bench));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

TEST(a_directory_that_may_not_be_written_to_is_told_with_the_cure)
{
	struct bench bench = {0};

	assert_true(lmdb_world_make(&bench.world, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL));
	assert_ok(idem_poll_loop_new(&bench.crowd.actor.loop));
	assert_int_equal(mkdir(bench.world.path, 0700), 0);
	assert_int_equal(chmod(bench.world.parent, 0711), 0);
	assert_child_is_told(open_without_the_right_to_write, &bench);
	idem_poll_loop_free(bench.crowd.actor.loop);
	lmdb_world_free(&bench.world);
}

TEST(another_owners_directory_is_told_with_the_user_who_needs_it)
{
	struct bench bench;

	set_up(&bench);
	close_store(&bench);
	if (geteuid() != 0)
		assert_int_equal(chmod(bench.world.path, 0), 0);
	else
		assert_int_equal(chmod(bench.world.parent, 0711), 0);
	assert_child_is_told(open_as_nobody, &bench);
	assert_child_is_told(open_what_is_somebody_elses, &bench);
	assert_int_equal(chmod(bench.world.path, 0700), 0);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);
}

/* A store that nobody has open, and what its file has. */
static struct copy
set_up_closed(struct bench *bench)
{
	set_up(bench);
	close_store(bench);
	return read_file(bench->data);
}

TEST(a_file_that_was_cut_short_or_overwritten_is_damaged)
{
	struct bench bench;
	struct copy copy;

	copy = set_up_closed(&bench);
	for (size_t part = 0; part < 4; part++) {
		write_file(bench.data, copy.bytes, copy.len * part / 4);
		assert_refused(&bench, IDEM_E_CORRUPT, "cut short");
	}
	write_file(bench.data, copy.bytes, copy.len);
	memset(copy.bytes, 'x', 8192);
	write_file(bench.data, copy.bytes, copy.len);
	assert_refused(&bench, IDEM_E_CORRUPT, "restore a backup");
	tear_down(&bench);
	free(copy.bytes);
}

/* As a restore that was interrupted leaves it: nothing else in the directory tells how long it was. */
static void
forget_run(const struct bench *bench)
{
	char name[128];

	(void)snprintf(name, sizeof name, "%s/idem.run", bench->world.path);
	assert_int_equal(unlink(name), 0);
}

TEST(a_copy_of_any_length_is_whole_or_refused)
{
	struct bench bench;
	struct copy copy;

	copy = set_up_closed(&bench);
	for (size_t len = 8192; len < copy.len; len += 4096 * 3 + 1) {
		write_file(bench.data, copy.bytes, len);
		forget_run(&bench);
		assert_refused(&bench, IDEM_E_CORRUPT, "cut short");
	}
	write_file(bench.data, copy.bytes, copy.len);
	forget_run(&bench);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);
	free(copy.bytes);
}

/* LMDB never writes pages that one transaction took at the end of the file and gave back. */
TEST(a_file_that_lacks_free_pages_alone_is_whole)
{
	static char much[2 << 20];
	MDB_val key = {4, (void *)(uintptr_t) "much"}, value = {sizeof much, much};
	struct bench bench;
	MDB_envinfo info;
	struct stat st;
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi table;

	set_up(&bench);
	close_store(&bench);
	assert_int_equal(mdb_env_create(&env), 0);
	assert_int_equal(mdb_env_open(env, bench.world.path, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, NULL, 0, &table), 0);
	assert_int_equal(mdb_put(txn, table, &key, &value, 0), 0);
	assert_int_equal(mdb_del(txn, table, &key, NULL), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
	assert_int_equal(mdb_env_info(env, &info), 0);
	mdb_env_close(env);
	assert_int_equal(stat(bench.data, &st), 0);
	assert_true((size_t)st.st_size + sizeof much <= (info.me_last_pgno + 1) * 4096);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);
}

/* Whoever asks first, as nginx' master does, lives to tell. */
TEST(a_check_survives_any_page_that_was_wiped)
{
	static const uint8_t nothing[4096];
	struct bench bench;
	struct copy copy;
	unsigned damaged = 0;

	copy = set_up_closed(&bench);
	for (size_t at = 0; at < copy.len; at += sizeof nothing) {
		struct idem_lmdb_options options = lmdb_world_options(&bench.world, NULL);
		char why[512] = "";
		int rc;

		write_file(bench.data, copy.bytes, copy.len);
		put_bytes(bench.data, at, nothing, sizeof nothing);
		forget_run(&bench);
		rc = idem_lmdb_check(&options, why, sizeof why);
		damaged += rc != IDEM_OK;
		if (rc != IDEM_OK && (rc != IDEM_E_CORRUPT || strstr(why, bench.data) == NULL ||
		                      strstr(why, "restore a backup") == NULL))
			fail_msg("page %zu: %d, \"%s\"", at / sizeof nothing, rc, why);
	}
	assert_true(damaged > 2);
	tear_down(&bench);
	free(copy.bytes);
}

TEST(a_file_that_is_whole_again_is_used_again)
{
	struct bench bench;
	struct copy copy;

	copy = set_up_closed(&bench);
	write_file(bench.data, copy.bytes, copy.len / 2);
	assert_refused(&bench, IDEM_E_CORRUPT, "cut short");
	write_file(bench.data, copy.bytes, copy.len);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);
	free(copy.bytes);
}

/* Writes one value into the main table of a directory, with LMDB's own functions. */
static void
put_in_main(const char *path, const char *name, size_t at, const void *bytes, size_t len)
{
	char value[256] = {0};
	MDB_val key = {strlen(name), (void *)(uintptr_t)name}, old;
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi table;

	assert_int_equal(mdb_env_create(&env), 0);
	assert_int_equal(mdb_env_set_maxdbs(env, 4), 0);
	assert_int_equal(mdb_env_open(env, path, 0, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, NULL, 0, &table), 0);
	if (mdb_get(txn, table, &key, &old) == 0)
		memcpy(value, old.mv_data, old.mv_size);
	else
		old.mv_size = at + len;
	memcpy(value + at, bytes, len);
	old.mv_data = value;
	assert_int_equal(mdb_put(txn, table, &key, &old, 0), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_close(env);
}

TEST(another_version_and_another_programs_file_are_left_alone)
{
	uint32_t version = 99, ours = IDEM_LMDB_VERSION;
	struct bench bench;

	set_up(&bench);
	close_store(&bench);
	put_in_main(bench.world.path, "idem", 8, &version, sizeof version);
	assert_refused(&bench, IDEM_E_VERSION, "another version of Idem");
	put_in_main(bench.world.path, "idem", 8, &ours, sizeof ours);
	open_store(&bench);
	assert_whole(&bench);
	tear_down(&bench);

	memset(&bench, 0, sizeof bench);
	assert_true(lmdb_world_make(&bench.world, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL));
	assert_int_equal(mkdir(bench.world.path, 0700), 0);
	assert_ok(idem_poll_loop_new(&bench.crowd.actor.loop));
	put_in_main(bench.world.path, "theirs", 0, "x", 1);
	assert_refused(&bench, IDEM_E_CORRUPT, "not Idem's");
	idem_poll_loop_free(bench.crowd.actor.loop);
	lmdb_world_free(&bench.world);
}

TEST(those_who_share_a_directory_agree_on_whether_they_wait_for_the_disk)
{
	struct bench bench;
	pid_t child;
	int status;

	set_up(&bench);
	bench.world.sync = IDEM_LMDB_SYNC_COMPLETION;
	assert_refused(&bench, IDEM_E_INVALID, "same");
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		struct idem_lmdb_options options = lmdb_world_options(&bench.world, bench.crowd.actor.loop);
		char why[512];

		options.sync = IDEM_LMDB_SYNC_PROCESS;
		if (idem_lmdb_check(&options, why, sizeof why) != IDEM_E_INVALID ||
		    strstr(why, "sync") == NULL)
			_exit(1);
		options.sync = IDEM_LMDB_SYNC_COMPLETION;
		_exit(idem_lmdb_check(&options, why, sizeof why) != IDEM_OK);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	tear_down(&bench);
}

/* ---- while it is open ---- */

static void
assert_fails(struct bench *bench, int status)
{
	struct request request = actor_request(100000, 1000, 1000);

	assert_int_equal(actor_claim(&bench->crowd.actor, &request, NULL), status);
}

/* For several attempts to open it again. */
static void
assert_keeps_failing(struct bench *bench, int status)
{
	for (int i = 0; i < 4; i++) {
		assert_fails(bench, status);
		assert_int_equal(idem_poll_loop_run(bench->crowd.actor.loop, NULL, 600), IDEM_PENDING);
	}
	if (strstr(bench->world.report, bench->data) == NULL)
		fail_msg("\"%s\" does not name the file", bench->world.report);
}

static void
assert_recovers(struct bench *bench)
{
	for (int i = 0; i < 100; i++) {
		if (crowd_ask(&bench->crowd.actor, 0) == NOTE_COMPLETED) {
			assert_whole(bench);
			return;
		}
		assert_int_equal(idem_poll_loop_run(bench->crowd.actor.loop, NULL, 50), IDEM_PENDING);
	}
	fail_msg("it does not recover: %s", bench->world.report);
}

TEST(a_file_that_is_cut_short_under_it)
{
	struct bench bench;
	struct copy copy;

	set_up(&bench);
	copy = read_file(bench.data);
	assert_int_equal(truncate(bench.data, 4096), 0);
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	put_file(bench.data, &copy);
	assert_recovers(&bench);
	tear_down(&bench);
	free(copy.bytes);
}

TEST(a_file_that_is_removed_under_it)
{
	struct bench bench;
	char aside[128];

	set_up(&bench);
	(void)snprintf(aside, sizeof aside, "%s/aside", bench.world.path);
	assert_int_equal(link(bench.data, aside), 0);
	assert_int_equal(unlink(bench.data), 0);
	/* It has another name still, and so is not gone; but nobody else would find what is written to it. */
	assert_int_equal(rename(aside, bench.data), 0);
	assert_recovers(&bench);
	assert_int_equal(unlink(bench.data), 0);
	assert_keeps_failing(&bench, IDEM_E_UNAVAILABLE);
	tear_down(&bench);
}

/* Two lock files would be two writers at once. */
TEST(a_lock_file_that_is_removed_under_it_lets_nobody_else_in)
{
	struct bench bench;
	char name[128];
	pid_t child;
	int status;

	set_up(&bench);
	(void)snprintf(name, sizeof name, "%s/lock.mdb", bench.world.path);
	assert_int_equal(unlink(name), 0);
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		struct idem_lmdb_options options = lmdb_world_options(&bench.world, bench.crowd.actor.loop);
		char why[512] = "";
		int rc = idem_lmdb_check(&options, why, sizeof why);

		_exit(rc != IDEM_E_UNAVAILABLE ||
		      strstr(why, "lock.mdb: it was removed while it was in use") == NULL);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_whole(&bench);
	close_store(&bench);
	open_store(&bench); /* alone: all is made anew */
	assert_whole(&bench);
	tear_down(&bench);
}

/* As by somebody who copies all files of a backup into the directory. */
TEST(a_lock_file_that_is_overwritten_is_made_anew)
{
	static const uint8_t nothing[8192];
	struct bench bench;
	char name[128];
	int fd;

	set_up(&bench);
	(void)snprintf(name, sizeof name, "%s/lock.mdb", bench.world.path);
	assert_whole(&bench); /* who has read has a place in it */
	fd = open(name, O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, nothing, sizeof nothing, 0), sizeof nothing); /* as long as it was */
	(void)close(fd);
	assert_recovers(&bench);
	tear_down(&bench);
}

/* Those who have the old one open must notice, before they and newcomers go different ways. */
TEST(a_removed_idem_run_is_noticed)
{
	struct bench bench;
	struct stat st;
	char name[128];

	set_up(&bench);
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	assert_int_equal(unlink(name), 0);
	for (int i = 0; i < 100 && stat(name, &st) != 0; i++)
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	assert_int_equal(stat(name, &st), 0);
	assert_recovers(&bench);
	tear_down(&bench);
}

static void
remove_store(const char *path)
{
	static const char *const files[] = {"data.mdb", "lock.mdb", "idem.run"};
	char name[160];

	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		(void)snprintf(name, sizeof name, "%s/%s", path, files[i]);
		assert_int_equal(unlink(name), 0);
	}
	assert_int_equal(rmdir(path), 0);
}

/* Moved, it is as whole as before, and whoever comes now finds the other one. */
TEST(a_directory_that_is_replaced_by_a_copy_is_left)
{
	struct bench bench;
	struct copy copy;
	struct stat st;
	char aside[128], run[128];

	set_up(&bench);
	copy = read_file(bench.data);
	(void)snprintf(aside, sizeof aside, "%s.aside", bench.world.path);
	(void)snprintf(run, sizeof run, "%s/idem.run", bench.world.path);
	assert_int_equal(rename(bench.world.path, aside), 0);
	assert_int_equal(mkdir(bench.world.path, 0700), 0);
	put_file(bench.data, &copy);
	for (int i = 0; i < 100 && stat(run, &st) != 0; i++)
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	assert_int_equal(stat(run, &st), 0);
	assert_recovers(&bench);
	remove_store(aside);
	tear_down(&bench);
	free(copy.bytes);
}

static bool
lets_a_newcomer_in(struct bench *bench)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0) {
		struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);
		char why[512] = "";

		_exit(idem_lmdb_check(&options, why, sizeof why) != IDEM_OK);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return status == 0;
}

/* Somebody has begun a new one there, without what this one has promised. */
TEST(another_store_in_its_place_is_told_and_not_used)
{
	struct bench bench;
	char aside[128], other[128];

	set_up(&bench);
	(void)snprintf(aside, sizeof aside, "%s.aside", bench.world.path);
	(void)snprintf(other, sizeof other, "%s.other", bench.world.path);
	assert_int_equal(rename(bench.world.path, aside), 0);
	assert_true(lets_a_newcomer_in(&bench));
	for (int i = 0; i < 100 && strstr(bench.world.report, "another store") == NULL; i++) {
		assert_int_not_equal(crowd_ask(&bench.crowd.actor, KEYS), NOTE_COMPLETED);
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	}
	assert_non_null(strstr(bench.world.report, "another store than the one that was in use"));
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	assert_int_equal(rename(bench.world.path, other), 0);
	assert_int_equal(rename(aside, bench.world.path), 0);
	assert_recovers(&bench);
	remove_store(other);
	tear_down(&bench);
}

TEST(a_file_that_is_moved_and_replaced_by_a_copy_is_left)
{
	struct bench bench;
	struct copy copy;
	char aside[128];
	bool in = false;

	set_up(&bench);
	copy = read_file(bench.data);
	(void)snprintf(aside, sizeof aside, "%s/aside", bench.world.path);
	assert_int_equal(rename(bench.data, aside), 0);
	put_file(bench.data, &copy);
	for (int i = 0; i < 100 && !in; i++) {
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
		in = lets_a_newcomer_in(&bench);
	}
	assert_true(in);
	assert_recovers(&bench);
	assert_int_equal(unlink(aside), 0);
	tear_down(&bench);
	free(copy.bytes);
}

/* By a process that uses it: what the turn's lock is made of is no lock any more. */
TEST(an_overwritten_idem_run_is_told_with_the_cure)
{
	struct bench bench;
	struct run *run;
	char name[128];
	int fd, status;
	pid_t child;

	set_up(&bench);
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	fd = open(name, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	run = mmap(NULL, sizeof *run, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_true(run != MAP_FAILED);
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
		_exit(pthread_mutex_lock(&run->turn));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(pthread_mutex_lock(&run->turn), EOWNERDEAD);
	assert_int_equal(pthread_mutex_unlock(&run->turn), 0); /* as it is: glibc gives it up */
	for (int i = 0; i < 3; i++)
		assert_fails(&bench, IDEM_E_UNAVAILABLE);
	assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 600), IDEM_PENDING);
	assert_non_null(strstr(bench.world.report, "/idem.run: "));
	assert_non_null(
		strstr(bench.world.report, "it was overwritten: stop all processes that use the directory"));
	close_store(&bench);
	open_store(&bench); /* alone */
	assert_recovers(&bench);
	assert_int_equal(munmap(run, sizeof *run), 0);
	(void)close(fd);
	tear_down(&bench);
}

/* nginx' workers come and go: a new one must not begin an empty store beside the others'. */
TEST(a_newcomer_does_not_make_a_removed_file_anew)
{
	struct bench bench;
	struct stat st;
	pid_t child;
	int status;

	set_up(&bench);
	assert_int_equal(unlink(bench.data), 0);
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		struct idem_lmdb_options options = lmdb_world_options(&bench.world, bench.crowd.actor.loop);
		char why[512] = "";

		_exit(idem_lmdb_check(&options, why, sizeof why) != IDEM_E_UNAVAILABLE);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(stat(bench.data, &st), -1);
	tear_down(&bench);
}

/* All who used it have ended since: an empty store would execute again what they had recorded. */
TEST(a_file_that_is_missing_is_missed)
{
	struct bench bench;
	char name[128];

	set_up(&bench);
	close_store(&bench);
	assert_int_equal(unlink(bench.data), 0);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "empty the directory and lose its keys");
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	assert_int_equal(unlink(name), 0);
	open_store(&bench);
	assert_int_equal(crowd_ask(&bench.crowd.actor, 0), NOTE_NOTHING);
	tear_down(&bench);
}

TEST(another_stores_file_that_is_copied_over_it)
{
	struct bench bench, other;
	struct copy copy, others;

	set_up(&bench);
	set_up(&other);
	close_store(&other);
	copy = read_file(bench.data);
	others = read_file(other.data);
	if (others.len < copy.len) {
		others.bytes = realloc(others.bytes, copy.len);
		assert_non_null(others.bytes);
		memset(others.bytes + others.len, 0, copy.len - others.len);
		others.len = copy.len;
	}
	write_file(bench.data, others.bytes, others.len);
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	put_file(bench.data, &copy);
	assert_recovers(&bench);
	tear_down(&bench);
	tear_down(&other);
	free(copy.bytes);
	free(others.bytes);
}

/* ---- single bytes ---- */

/* In a child, which may fall over LMDB's own pages, or go round in them: an answer is right or none. */
static int
ask_all(struct bench *bench)
{
	struct actor actor;
	int wrong = 0;

	if (idem_poll_loop_new(&actor.loop) != IDEM_OK)
		return 0;
	actor.store = lmdb_world_open(&bench->world, actor.loop);
	for (uint64_t key = 0; actor.store != NULL && key < KEYS; key++) {
		struct request request = actor_request(key, 60000, 3600000);
		struct idem_io io = {.id = request.id, .want_payload = true};

		io.write = (struct idem_cell){
			.tag = actor_tag(), .state = IDEM_DOUBT, .attempt = 1, .retain_ms = 1};
		io.write.fingerprint = request.fingerprint;
		if (actor_cas(&actor, &io) == IDEM_OK && !io.applied && io.seen.payload.data != NULL)
			wrong |=
				!payload_is(io.seen.payload, key, key % 37 == 0 ? 9000 : (size_t)(key % 300));
		actor.store->ops->release(actor.store, &io);
	}
	return wrong;
}

TEST(a_damaged_answer_is_never_given)
{
	struct bench bench;
	struct copy copy;
	unsigned seed = 7;

	copy = set_up_closed(&bench);
	for (int i = 0; i < 40; i++) {
		pid_t child;
		int status;

		for (int flips = 0; flips < 20; flips++)
			copy.bytes[8192 + (size_t)rand_r(&seed) % (copy.len - 8192)] ^=
				(uint8_t)(1u << (rand_r(&seed) % 8));
		write_file(bench.data, copy.bytes, copy.len);
		child = fork();
		assert_true(child >= 0);
		if (child == 0) {
			(void)signal(SIGSEGV, SIG_DFL);
			(void)signal(SIGABRT, SIG_DFL);
			(void)signal(SIGBUS, SIG_DFL);
			(void)close(STDERR_FILENO);
			(void)alarm(20);
			_exit(ask_all(&bench) ? GAVE_WRONG_ANSWER : 0);
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_true(!WIFEXITED(status) || WEXITSTATUS(status) != GAVE_WRONG_ANSWER);
	}
	tear_down(&bench);
	free(copy.bytes);
}

TEST(a_store_that_begins_is_told_once)
{
	static const char said[] = "there was no store, so a new, empty one was made";
	struct idem_store *first, *second;
	struct bench bench;
	const char *told;

	set_up(&bench);
	told = strstr(bench.world.report, said);
	assert_non_null(told);
	first = bench.crowd.actor.store;
	open_store(&bench);
	second = bench.crowd.actor.store;
	assert_true(crowd_run(&bench.crowd, KEYS));
	idem_store_close(first);
	idem_store_close(second);
	open_store(&bench);
	assert_true(crowd_run(&bench.crowd, KEYS));
	assert_null(strstr(told + 1, said));
	tear_down(&bench);
}
