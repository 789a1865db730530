/* Options and directories that cannot be used: the error names the path and the cure, and nothing is changed.
 */
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

TEST(what_makes_no_sense_is_refused)
{
	struct idem_lmdb_options options;
	struct idem_store *store = NULL;
	struct bench bench;
	char why[512];

	bench_fill(&bench);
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
	bench_free(&bench);
}

TEST(a_missing_parent_and_a_file_are_no_directory)
{
	struct bench bench;

	bench_fill(&bench);
	bench_close(&bench);
	(void)strncat(bench.world.path, "/no/more", sizeof bench.world.path - strlen(bench.world.path) - 1);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "make the directory above it");
	(void)snprintf(bench.world.path, sizeof bench.world.path, "%s/store/data.mdb", bench.world.parent);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "a part of the path is a file");
	(void)snprintf(bench.world.path, sizeof bench.world.path, "%s/store", bench.world.parent);
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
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
	    strstr(why, "and make them writable (chmod -R u+rwX)") == NULL)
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
	struct bench bench;

	bench_make(&bench, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL);
	assert_int_equal(mkdir(bench.world.path, 0700), 0);
	assert_int_equal(chmod(bench.world.parent, 0711), 0);
	assert_child_is_told(open_without_the_right_to_write, &bench);
	bench_free(&bench);
}

TEST(another_owners_directory_is_told_with_the_user_who_needs_it)
{
	struct bench bench;

	bench_fill(&bench);
	bench_close(&bench);
	if (geteuid() != 0)
		assert_int_equal(chmod(bench.world.path, 0), 0);
	else
		assert_int_equal(chmod(bench.world.parent, 0711), 0);
	assert_child_is_told(open_as_nobody, &bench);
	assert_int_equal(chmod(bench.world.path, 0700), 0);
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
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

	bench_fill(&bench);
	bench_close(&bench);
	put_in_main(bench.world.path, "idem", 8, &version, sizeof version);
	assert_refused(&bench, IDEM_E_VERSION, "another version of Idem");
	put_in_main(bench.world.path, "idem", 8, &ours, sizeof ours);
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);

	bench_make(&bench, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL);
	assert_int_equal(mkdir(bench.world.path, 0700), 0);
	put_in_main(bench.world.path, "theirs", 0, "x", 1);
	assert_refused(&bench, IDEM_E_CORRUPT, "not Idem's");
	bench_free(&bench);
}

TEST(those_who_share_a_directory_agree_on_whether_they_wait_for_the_disk)
{
	struct bench bench;
	pid_t child;
	int status;

	bench_fill(&bench);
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
	bench_free(&bench);
}

TEST(a_store_that_begins_is_told_once)
{
	static const char said[] = "there was no store, so a new, empty one was made";
	struct idem_store *first, *second;
	struct bench bench;
	const char *told;

	bench_fill(&bench);
	told = strstr(bench.world.report, said);
	assert_non_null(told);
	first = bench.crowd.actor.store;
	bench_open(&bench);
	second = bench.crowd.actor.store;
	assert_true(crowd_run(&bench.crowd, BENCH_KEYS));
	idem_store_close(first);
	idem_store_close(second);
	bench_open(&bench);
	assert_true(crowd_run(&bench.crowd, BENCH_KEYS));
	assert_null(strstr(told + 1, said));
	bench_free(&bench);
}
