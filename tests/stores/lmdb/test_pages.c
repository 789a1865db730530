/* Small stores on kernels with pages of 16 or 64 kB, as some for arm64 have.  LMDB's have at most 32 kB. */
#include <unistd.h>

#include "bench.h"

static long page_bytes;

long __sysconf(int name);

/* Replaces the C library's, also for LMDB.  The sanitizers call it before they are ready. */
__attribute__((no_sanitize("address", "thread"))) long
sysconf(int name)
{
	return name == _SC_PAGESIZE && page_bytes != 0 ? page_bytes : __sysconf(name);
}

static void
assert_smallest_size(long page_kb, size_t size_kb, const char *cure)
{
	struct bench bench;

	page_bytes = page_kb << 10;
	bench_make(&bench, (size_kb - 64) << 10, IDEM_LMDB_SYNC_FULL);
	assert_refused(&bench, IDEM_E_INVALID, cure);
	bench.world.size = size_kb << 10;
	bench_open(&bench);
	assert_true(crowd_run(&bench.crowd, CROWD_SIZE));
	for (uint64_t key = 0; key < CROWD_SIZE; key++)
		assert_int_equal(crowd_ask(&bench.crowd.actor, key), NOTE_COMPLETED);
	bench_free(&bench);
}

TEST(with_pages_of_16_kb_a_store_takes_keys_or_does_not_open)
{
	assert_smallest_size(16, 1536, "set size=4m or more");
}

TEST(with_pages_of_64_kb_a_store_takes_keys_or_does_not_open)
{
	assert_smallest_size(64, 3072, "set size=8m or more");
}
