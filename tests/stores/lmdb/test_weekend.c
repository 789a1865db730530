/* The locks of dead processes outlast a weekend in which no process has the store open. */
#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

/* More than one transaction can move. */
static constexpr uint64_t KEYS = 3 * BATCH_CELLS / 2;
static constexpr uint64_t DAY_MS = UINT64_C(24) * 3600 * 1000;

/* The store acts as Idem 0.14 does while its sweep has not yet reached a lock. */
static atomic_bool is_old;

typeof(idem_lmdb_move_due_locks) __wrap_idem_lmdb_move_due_locks, __real_idem_lmdb_move_due_locks;
typeof(idem_lmdb_sweep) __wrap_idem_lmdb_sweep, __real_idem_lmdb_sweep;

int
__wrap_idem_lmdb_move_due_locks(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms,
                                unsigned max, bool *ret_more)
{
	*ret_more = false;
	return is_old ? 0 : __real_idem_lmdb_move_due_locks(env, txn, meta, now_ms, max, ret_more);
}

int
__wrap_idem_lmdb_sweep(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms,
                       unsigned max, bool *ret_more)
{
	*ret_more = false;
	return is_old ? 0 : __real_idem_lmdb_sweep(env, txn, meta, now_ms, max, ret_more);
}

static int
ask(struct bench *bench, uint64_t key)
{
	struct request request = actor_request(key, 60000, DAY_MS);

	return actor_claim(&bench->crowd.actor, &request, nullptr);
}

static void
close_for(struct bench *bench, uint64_t ms)
{
	bench_close(bench);
	lmdb_world_advance(&bench->world, ms);
	bench_open(bench);
}

static void
crash_on_friday(struct bench *bench)
{
	bench_make(bench, (size_t)8 << 20, IDEM_LMDB_SYNC_PROCESS);
	bench_open(bench);
	for (uint64_t key = 0; key < KEYS; key++)
		assert_int_equal(ask(bench, key), IDEM_EXECUTE);
	close_for(bench, 3 * DAY_MS);
}

struct count {
	struct idem_scan scan;
	uint64_t cells;
};

static void
count_cell(struct idem_scan *scan, const struct idem_id *, const struct idem_cell *cell)
{
	((struct count *)(void *)scan)->cells += cell->age_ms < cell->retain_ms;
}

static void
assert_cells(struct bench *bench, uint64_t expected)
{
	struct idem_store *store = bench->crowd.actor.store;
	struct count count = {.scan.found = count_cell};
	char fault[512] = "";

	while (!count.scan.end) {
		assert_ok(store->ops->scan(store, &count.scan));
		assert_ok(count.scan.status);
	}
	assert_int_equal(count.cells, expected);
	if (idem_lmdb_verify(store, nullptr, nullptr, fault, sizeof fault) != IDEM_OK)
		fail_msg("%s", fault);
}

TEST(the_first_request_on_monday_finds_even_the_last_key)
{
	struct bench bench;

	crash_on_friday(&bench);
	for (uint64_t key = KEYS; key-- > 0;)
		assert_int_equal(ask(&bench, key), IDEM_IN_DOUBT);
	assert_cells(&bench, KEYS);
	bench_free(&bench);
}

TEST(the_keys_are_listed_outlast_the_sweep_and_end_after_a_week)
{
	struct bench bench;

	crash_on_friday(&bench);
	assert_cells(&bench, KEYS);
	assert_int_equal(ask(&bench, KEYS), IDEM_EXECUTE);
	close_for(&bench, 4 * DAY_MS);
	assert_int_equal(ask(&bench, 0), IDEM_IN_DOUBT);
	assert_cells(&bench, KEYS + 1);
	close_for(&bench, 60000);
	assert_int_equal(ask(&bench, 0), IDEM_EXECUTE);
	assert_cells(&bench, 2);
	bench_free(&bench);
}

TEST(a_key_that_the_last_release_has_used_again_keeps_its_new_record)
{
	struct request request = actor_request(0, 60000, DAY_MS);
	struct bench bench;
	struct claim claim;

	is_old = true;
	crash_on_friday(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(actor_complete(&bench.crowd.actor, &request, &claim, bytes_of("answer")),
	                 IDEM_RECORDED);
	is_old = false;
	assert_int_equal(ask(&bench, 1), IDEM_IN_DOUBT);
	assert_int_equal(ask(&bench, 0), IDEM_REPLAY);
	close_for(&bench, 2 * DAY_MS);
	assert_int_equal(ask(&bench, 0), IDEM_EXECUTE);
	assert_cells(&bench, KEYS);
	bench_free(&bench);
}
