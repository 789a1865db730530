/* Files are removed, replaced or overwritten while the store is open.  It reports that, and recovers by
 * itself when they are back. */
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

/* In one step: nobody finds half of it. */
static void
put_file(const char *name, const struct copy *copy)
{
	char aside[160];

	(void)snprintf(aside, sizeof aside, "%s.new", name);
	write_file(aside, copy->bytes, copy->len);
	assert_int_equal(rename(aside, name), 0);
}

static struct lmdb_env *
env_of(struct bench *bench)
{
	return idem_lmdb_downcast(bench->crowd.actor.store)->env;
}

/* Even an idle writer uses the files once a second, and must not meet a change that is half done. */
static void
pause_writer(struct bench *bench)
{
	assert_int_equal(pthread_rwlock_wrlock(&env_of(bench)->gate), 0);
}

static void
resume_writer(struct bench *bench)
{
	assert_int_equal(pthread_rwlock_unlock(&env_of(bench)->gate), 0);
}

/* Keeps the inode, and does not shorten the file. */
static void
overwrite(struct bench *bench, const char *name, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	pause_writer(bench);
	assert_int_equal(pwrite(fd, bytes, len, 0), len);
	resume_writer(bench);
	(void)close(fd);
}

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

	bench_fill(&bench);
	copy = read_file(bench.data);
	pause_writer(&bench);
	assert_int_equal(truncate(bench.data, 4096), 0);
	resume_writer(&bench);
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	put_file(bench.data, &copy);
	assert_recovers(&bench);
	bench_free(&bench);
	free(copy.bytes);
}

TEST(a_file_that_is_removed_under_it)
{
	struct bench bench;
	char aside[128];

	bench_fill(&bench);
	(void)snprintf(aside, sizeof aside, "%s/aside", bench.world.path);
	assert_int_equal(link(bench.data, aside), 0);
	assert_int_equal(unlink(bench.data), 0);
	/* It has another name still, and so is not gone; but nobody else would find what is written to it. */
	assert_int_equal(rename(aside, bench.data), 0);
	assert_recovers(&bench);
	assert_int_equal(unlink(bench.data), 0);
	assert_keeps_failing(&bench, IDEM_E_UNAVAILABLE);
	bench_free(&bench);
}

/* Two lock files would be two writers at once. */
TEST(a_lock_file_that_is_removed_under_it_lets_nobody_else_in)
{
	struct bench bench;
	char name[128];
	pid_t child;
	int status;

	bench_fill(&bench);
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
	bench_close(&bench);
	bench_open(&bench); /* alone: all is made anew */
	assert_whole(&bench);
	bench_free(&bench);
}

/* As by somebody who copies all files of a backup into the directory. */
TEST(a_lock_file_that_is_overwritten_is_made_anew)
{
	static const uint8_t nothing[8192];
	struct bench bench;
	char name[128];

	bench_fill(&bench);
	(void)snprintf(name, sizeof name, "%s/lock.mdb", bench.world.path);
	assert_whole(&bench); /* who has read has a place in it */
	overwrite(&bench, name, nothing, sizeof nothing);
	assert_recovers(&bench);
	bench_free(&bench);
}

/* Those who have the old one open must notice, before they and newcomers go different ways. */
TEST(a_removed_idem_run_is_noticed)
{
	struct bench bench;
	struct stat st;
	char name[128];

	bench_fill(&bench);
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	assert_int_equal(unlink(name), 0);
	for (int i = 0; i < 100 && stat(name, &st) != 0; i++)
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	assert_int_equal(stat(name, &st), 0);
	assert_recovers(&bench);
	bench_free(&bench);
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

	bench_fill(&bench);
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
	bench_free(&bench);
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

	bench_fill(&bench);
	(void)snprintf(aside, sizeof aside, "%s.aside", bench.world.path);
	(void)snprintf(other, sizeof other, "%s.other", bench.world.path);
	assert_int_equal(rename(bench.world.path, aside), 0);
	assert_true(lets_a_newcomer_in(&bench));
	for (int i = 0; i < 100 && strstr(bench.world.report, "another store") == NULL; i++) {
		assert_int_not_equal(crowd_ask(&bench.crowd.actor, BENCH_KEYS), NOTE_COMPLETED);
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
	}
	assert_non_null(strstr(bench.world.report, "another store than the one that was in use"));
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	pause_writer(&bench);
	assert_int_equal(rename(bench.world.path, other), 0);
	assert_int_equal(rename(aside, bench.world.path), 0);
	resume_writer(&bench);
	assert_recovers(&bench);
	remove_store(other);
	bench_free(&bench);
}

TEST(a_file_that_is_moved_and_replaced_by_a_copy_is_left)
{
	struct bench bench;
	struct copy copy;
	char aside[128];
	bool in = false;

	bench_fill(&bench);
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
	bench_free(&bench);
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

	bench_fill(&bench);
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	fd = open(name, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	run = mmap(NULL, sizeof *run, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_true(run != MAP_FAILED);
	pause_writer(&bench); /* or the writer could repair the mutex first */
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
		_exit(pthread_mutex_lock(&run->turn));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(pthread_mutex_lock(&run->turn), EOWNERDEAD);
	assert_int_equal(pthread_mutex_unlock(&run->turn), 0); /* as it is: glibc gives it up */
	resume_writer(&bench);
	for (int i = 0; i < 3; i++)
		assert_fails(&bench, IDEM_E_UNAVAILABLE);
	assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 600), IDEM_PENDING);
	assert_non_null(strstr(bench.world.report, "/idem.run: "));
	assert_non_null(
		strstr(bench.world.report, "it was overwritten: stop all processes that use the directory"));
	bench_close(&bench);
	bench_open(&bench); /* alone */
	assert_recovers(&bench);
	assert_int_equal(munmap(run, sizeof *run), 0);
	(void)close(fd);
	bench_free(&bench);
}

/* nginx' workers come and go: a new one must not begin an empty store beside the others'. */
TEST(a_newcomer_does_not_make_a_removed_file_anew)
{
	struct bench bench;
	struct stat st;
	pid_t child;
	int status;

	bench_fill(&bench);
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
	bench_free(&bench);
}

static uint64_t
commits_of(struct bench *bench)
{
	return atomic_load(&env_of(bench)->run->durable);
}

static void
commit_until(struct bench *bench, uint64_t commits)
{
	while (commits_of(bench) < commits)
		assert_int_equal(crowd_ask(&bench->crowd.actor, 200000 + commits_of(bench)), NOTE_NOTHING);
}

static void
copy_another_store_over_it(bool is_behind)
{
	struct bench bench = {0}, other = {0};
	struct bench *ahead = is_behind ? &bench : &other, *behind = is_behind ? &other : &bench;
	struct copy copy, others;

	bench_fill(&bench);
	bench_fill(&other);
	commit_until(behind, commits_of(ahead));
	commit_until(ahead, commits_of(behind) + 1);
	bench_close(&other);
	copy = read_file(bench.data);
	others = read_file(other.data);
	overwrite(&bench, bench.data, others.bytes, others.len);
	/* Missing commits stop the writer before it reads the file.  It learns the cause when it reopens. */
	if (is_behind)
		assert_int_equal(crowd_ask(&bench.crowd.actor, BENCH_KEYS), NOTE_UNKNOWN);
	assert_keeps_failing(&bench, IDEM_E_CORRUPT);
	pause_writer(&bench);
	put_file(bench.data, &copy);
	resume_writer(&bench);
	assert_recovers(&bench);
	bench_free(&bench);
	bench_free(&other);
	free(copy.bytes);
	free(others.bytes);
}

TEST(another_stores_file_with_more_commits_that_is_copied_over_it)
{
	copy_another_store_over_it(false);
}

TEST(another_stores_file_with_fewer_commits_that_is_copied_over_it)
{
	copy_another_store_over_it(true);
}

/* The index no longer leads to the backup's claim, so the key would look new. */
TEST(a_backup_that_is_copied_over_it_keeps_its_claims)
{
	struct request request = actor_request(BENCH_KEYS, 60000, 3600000);
	struct bench bench;
	struct claim claim;
	struct copy backup;
	enum note found;

	bench_fill(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claim), IDEM_EXECUTE);
	backup = read_file(bench.data);
	assert_int_equal(actor_settle(&bench.crowd.actor, &request, &claim, IDEM_RELEASE, bytes_of("")),
	                 IDEM_RECORDED);
	commit_until(&bench, commits_of(&bench) + 1);
	overwrite(&bench, bench.data, backup.bytes, backup.len);
	found = crowd_ask(&bench.crowd.actor, BENCH_KEYS);
	assert_true(found == NOTE_UNKNOWN || found == NOTE_CLAIMED);
	assert_recovers(&bench);
	assert_int_equal(crowd_ask(&bench.crowd.actor, BENCH_KEYS), NOTE_CLAIMED);
	bench_free(&bench);
	free(backup.bytes);
}
