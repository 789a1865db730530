/* Whoever hears of cells may take long: no transaction is open meanwhile, which would keep freed pages from
 * use. */
#include <ctype.h>
#include <string.h>

#include "../../../src/stores/lmdb/layout.h"
#include "../../support/test.h"
#include "../tools/actor.h"
#include "../tools/lmdb_world.h"

#define CELLS 1100 /* several pages of a scan */
#define LEASE_MS 60000
#define TTL_MS 3600000

struct bench {
	struct lmdb_world world;
	struct actor actor;
};

struct listener {
	struct idem_scan scan;
	struct bench *bench;
	unsigned calls, open;
};

static void
set_up(struct bench *bench)
{
	memset(bench, 0, sizeof *bench);
	assert_true(lmdb_world_make(&bench->world, (size_t)8 << 20, IDEM_LMDB_SYNC_PROCESS));
	assert_ok(idem_poll_loop_new(&bench->actor.loop));
	bench->actor.store = lmdb_world_open(&bench->world, bench->actor.loop);
	assert_non_null(bench->actor.store);
	for (uint64_t key = 0; key < CELLS; key++) {
		struct request request = actor_request(key, LEASE_MS, TTL_MS);

		assert_int_equal(actor_claim(&bench->actor, &request, NULL), IDEM_EXECUTE);
	}
}

static void
tear_down(struct bench *bench)
{
	idem_store_close(bench->actor.store);
	idem_poll_loop_free(bench->actor.loop);
	lmdb_world_free(&bench->world);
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
	MDB_env *mdb = idem_lmdb_downcast(listener->bench->actor.store)->env->mdb;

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
		assert_int_equal(bench.actor.store->ops->scan(bench.actor.store, &listener.scan), IDEM_OK);
		assert_ok(listener.scan.status);
	}
	assert_int_equal(listener.calls, CELLS);
	assert_int_equal(listener.open, 0);
	tear_down(&bench);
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
	assert_ok(idem_lmdb_verify(bench.actor.store, told, &listener, fault, sizeof fault));
	assert_true(listener.calls > 0);
	assert_int_equal(listener.open, 0);
	tear_down(&bench);
}
