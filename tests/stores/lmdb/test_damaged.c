/* A data.mdb that was damaged while it was closed is refused, and never gives a wrong response. */
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

#define GAVE_WRONG_ANSWER 42

static void
put_bytes(const char *name, size_t at, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes, len, (off_t)at), len);
	(void)close(fd);
}

/* A store that nobody has open, and what its file has. */
static struct copy
set_up_closed(struct bench *bench)
{
	bench_fill(bench);
	bench_close(bench);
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
	bench_free(&bench);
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
		struct idem_lmdb_options options = lmdb_world_options(&bench.world, NULL);
		char why[512];

		write_file(bench.data, copy.bytes, len);
		forget_run(&bench);
		/* The last pages may happen to be free ones. */
		if (len > copy.len / 2 && idem_lmdb_check(&options, why, sizeof why) == IDEM_OK) {
			bench_open(&bench);
			assert_whole(&bench);
			bench_close(&bench);
		} else {
			assert_refused(&bench, IDEM_E_CORRUPT, "cut short");
		}
	}
	write_file(bench.data, copy.bytes, copy.len);
	forget_run(&bench);
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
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

	bench_fill(&bench);
	bench_close(&bench);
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
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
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
	bench_free(&bench);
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
	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
	free(copy.bytes);
}

/* All who used it have ended since: an empty store would execute again what they had recorded. */
TEST(a_file_that_is_missing_is_missed)
{
	struct bench bench;
	char name[128];

	bench_fill(&bench);
	bench_close(&bench);
	assert_int_equal(unlink(bench.data), 0);
	assert_refused(&bench, IDEM_E_UNAVAILABLE, "empty the directory, which loses all keys");
	(void)snprintf(name, sizeof name, "%s/idem.run", bench.world.path);
	assert_int_equal(unlink(name), 0);
	bench_open(&bench);
	assert_int_equal(crowd_ask(&bench.crowd.actor, 0), NOTE_NOTHING);
	bench_free(&bench);
}

/* In a child, which may fall over LMDB's own pages, or go round in them: an answer is right or none. */
static int
ask_all(struct bench *bench)
{
	struct actor actor;
	int wrong = 0;

	if (idem_poll_loop_new(&actor.loop) != IDEM_OK)
		return 0;
	actor.store = lmdb_world_open(&bench->world, actor.loop);
	for (uint64_t key = 0; actor.store != NULL && key < BENCH_KEYS; key++) {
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
	bench_free(&bench);
	free(copy.bytes);
}
