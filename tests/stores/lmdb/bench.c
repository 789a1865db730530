/* An LMDB store with one user. */
#include "bench.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

void
bench_make(struct bench *bench, size_t size, enum idem_lmdb_sync sync)
{
	memset(bench, 0, sizeof *bench);
	assert_true(lmdb_world_make(&bench->world, size, sync));
	(void)snprintf(bench->data, sizeof bench->data, "%s/data.mdb", bench->world.path);
	assert_ok(idem_poll_loop_new(&bench->crowd.actor.loop));
}

void
bench_open(struct bench *bench)
{
	bench->crowd.actor.store = lmdb_world_open(&bench->world, bench->crowd.actor.loop);
	if (bench->crowd.actor.store == NULL)
		fail_msg("%s", bench->world.why);
}

void
bench_close(struct bench *bench)
{
	idem_store_close(bench->crowd.actor.store);
	bench->crowd.actor.store = NULL;
}

void
bench_free(struct bench *bench)
{
	bench_close(bench);
	idem_poll_loop_free(bench->crowd.actor.loop);
	lmdb_world_free(&bench->world);
}

void
bench_fill(struct bench *bench)
{
	bench_make(bench, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL);
	bench_open(bench);
	assert_true(crowd_run(&bench->crowd, BENCH_KEYS));
}

void
assert_whole(struct bench *bench)
{
	char fault[512] = "";

	for (uint64_t key = 0; key < BENCH_KEYS; key++)
		assert_int_equal(crowd_ask(&bench->crowd.actor, key), NOTE_COMPLETED);
	if (idem_lmdb_verify(bench->crowd.actor.store, NULL, NULL, fault, sizeof fault) != IDEM_OK)
		fail_msg("%s", fault);
}

void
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

struct copy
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

void
write_file(const char *name, const void *bytes, size_t len)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes, len, 0), len);
	assert_int_equal(ftruncate(fd, (off_t)len), 0);
	(void)close(fd);
}
