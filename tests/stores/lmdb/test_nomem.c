/* Every allocation of the LMDB store fails once: it is said, nothing is half done, and nothing leaks. */
#include "../../support/allocations.h"
#include "../../support/test.h"
#include "../tools/actor.h"
#include "../tools/lmdb_world.h"

struct bench {
	struct lmdb_world world;
	struct actor actor;
	struct request request;
	uint64_t next_key;
};

/* ---- one call each that allocates; its status ---- */

static int
open_and_close(struct bench *bench)
{
	struct lmdb_world fresh;
	struct idem_lmdb_options options;
	struct idem_store *store = NULL;
	char why[512];
	int rc;

	assert_true(lmdb_world_make(&fresh, 0, IDEM_LMDB_SYNC_FULL));
	options = lmdb_world_options(&fresh, bench->actor.loop);
	rc = idem_lmdb_open(&options, &store, why, sizeof why);
	if (rc != IDEM_OK)
		assert_true(why[0] != '\0');
	idem_store_close(store);
	lmdb_world_free(&fresh);
	return rc;
}

static int
write_new(struct bench *bench)
{
	struct request request = actor_request(bench->next_key++, 1000, 100000);
	int verdict = actor_claim(&bench->actor, &request, NULL);

	return verdict > 0 ? IDEM_OK : verdict;
}

static int
read_at_once(struct bench *bench)
{
	struct idem_io io = {.id = bench->request.id, .want_payload = true};

	io.write.fingerprint = bench->request.fingerprint;
	if (actor_cas(&bench->actor, &io) == IDEM_OK)
		assert_memory_equal(io.seen.payload.data, "answer", 6);
	bench->actor.store->ops->release(bench->actor.store, &io);
	return io.status;
}

/* Whoever expects a cell is answered by the writer. */
static int
read_later(struct bench *bench)
{
	struct idem_io io = {.id = bench->request.id, .want_payload = true, .expect = actor_tag()};

	io.write.fingerprint = bench->request.fingerprint;
	if (actor_cas(&bench->actor, &io) == IDEM_OK)
		assert_memory_equal(io.seen.payload.data, "answer", 6);
	bench->actor.store->ops->release(bench->actor.store, &io);
	return io.status;
}

static void
found(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	(void)scan;
	(void)id;
	(void)cell;
}

static int
look_at_all(struct bench *bench)
{
	struct idem_scan scan = {.found = found};

	assert_int_equal(bench->actor.store->ops->scan(bench->actor.store, &scan), IDEM_OK);
	return scan.status;
}

/* Until a run in which nothing failed. */
static void
fail_each(struct bench *bench, int (*call)(struct bench *bench), unsigned long at_least)
{
	unsigned long before = allocations_failed;

	for (unsigned long n = 1;; n++) {
		unsigned long failed = allocations_failed;
		int rc;

		allocations_left = n;
		rc = call(bench);
		allocations_left = 0;
		if (allocations_failed == failed) {
			assert_ok(rc);
			break;
		}
		assert_int_equal(rc, IDEM_E_NOMEM);
	}
	assert_true(allocations_failed - before >= at_least);
}

TEST(every_allocation_may_fail)
{
	struct bench bench = {.next_key = 100};
	char fault[512] = "";
	struct claim claim;

	assert_true(lmdb_world_make(&bench.world, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL));
	assert_ok(idem_poll_loop_new(&bench.actor.loop));
	bench.actor.store = lmdb_world_open(&bench.world, bench.actor.loop);
	assert_non_null(bench.actor.store);
	bench.request = actor_request(1, 1000, 100000);
	assert_int_equal(actor_claim(&bench.actor, &bench.request, &claim), IDEM_EXECUTE);
	assert_int_equal(actor_complete(&bench.actor, &bench.request, &claim, bytes_of("answer")),
	                 IDEM_RECORDED);
	fail_each(&bench, open_and_close, 3);
	fail_each(&bench, write_new, 1);
	fail_each(&bench, read_at_once, 1);
	fail_each(&bench, read_later, 2);
	fail_each(&bench, look_at_all, 1);
	assert_int_equal(idem_lmdb_verify(bench.actor.store, NULL, NULL, fault, sizeof fault), IDEM_OK);
	idem_store_close(bench.actor.store);
	idem_poll_loop_free(bench.actor.loop);
	lmdb_world_free(&bench.world);
}
