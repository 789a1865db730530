/* Whoever hears of cells may take long: no transaction is open meanwhile, which would keep freed pages from
 * use. */
#include <ctype.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

#define CELLS 1100 /* several pages of a scan */
#define LEASE_MS 60000
#define TTL_MS 3600000

struct listener {
	struct idem_scan scan;
	struct bench *bench;
	unsigned calls, open;
};

static void
set_up(struct bench *bench)
{
	bench_make(bench, (size_t)8 << 20, IDEM_LMDB_SYNC_PROCESS);
	bench_open(bench);
	for (uint64_t key = 0; key < CELLS; key++) {
		struct request request = actor_request(key, LEASE_MS, TTL_MS);

		assert_int_equal(actor_claim(&bench->crowd.actor, &request, NULL), IDEM_EXECUTE);
	}
}

/* A line for each reader: its transaction's number, or "-". */
static int
read_line(const char *line, void *data)
{
	unsigned *open = data;
	size_t len = strlen(line);

	*open += len >= 2 && isdigit((unsigned char)line[len - 2]);
	return 0;
}

static void
listen(struct listener *listener)
{
	MDB_env *mdb = idem_lmdb_downcast(listener->bench->crowd.actor.store)->env->mdb;

	listener->calls++;
	assert_true(mdb_reader_list(mdb, read_line, &listener->open) >= 0);
}

static void
found(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	(void)id;
	(void)cell;
	listen((struct listener *)(void *)scan);
}

TEST(no_transaction_is_open_while_a_cell_is_shown)
{
	struct bench bench;
	struct listener listener = {.scan.found = found, .bench = &bench};

	set_up(&bench);
	while (!listener.scan.end) {
		assert_int_equal(bench.crowd.actor.store->ops->scan(bench.crowd.actor.store, &listener.scan),
		                 IDEM_OK);
		assert_ok(listener.scan.status);
	}
	assert_int_equal(listener.calls, CELLS);
	assert_int_equal(listener.open, 0);
	bench_free(&bench);
}

static void
told(void *data, uint64_t done, uint64_t total)
{
	assert_true(done <= total && total == CELLS);
	listen(data);
}

TEST(no_transaction_is_open_while_somebody_is_told_how_far_the_check_is)
{
	struct bench bench;
	struct listener listener = {.bench = &bench};
	char fault[512] = "";

	set_up(&bench);
	assert_ok(idem_lmdb_verify(bench.crowd.actor.store, told, &listener, fault, sizeof fault));
	assert_true(listener.calls > 0);
	assert_int_equal(listener.open, 0);
	bench_free(&bench);
}
