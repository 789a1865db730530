/* Whoever hears of cells may take long: others change them meanwhile. */
#include <unistd.h>

#include "../../support/test.h"
#include "../tools/actor.h"
#include "../tools/memory_world.h"

#define CELLS 300
#define LEASE_MS 60000
#define TTL_MS 3600000
#define SOON_S 10 /* only a test that fails waits so long */

struct listener {
	struct idem_scan scan;
	struct actor other;
	unsigned removed;
};

/* With a handle of its own, as another process would. */
static void
found(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct listener *listener = (struct listener *)(void *)scan;
	struct idem_io io = {.id = *id, .expect = cell->tag, .write.state = IDEM_ABSENT};

	assert_ok(actor_cas(&listener->other, &io));
	listener->removed += io.applied;
	listener->other.store->ops->release(listener->other.store, &io);
}

TEST(a_cell_can_be_changed_while_it_is_shown)
{
	struct memory_world world;
	struct listener listener = {.scan.found = found};
	struct actor actor = {0};

	assert_true(memory_world_make(&world, (size_t)1 << 20));
	actor.store = memory_world_open(&world, NULL);
	listener.other.store = memory_world_open(&world, NULL);
	for (uint64_t key = 0; key < CELLS; key++) {
		struct request request = actor_request(key, LEASE_MS, TTL_MS);

		assert_int_equal(actor_claim(&actor, &request, NULL), IDEM_EXECUTE);
	}
	(void)alarm(SOON_S);
	while (!listener.scan.end) {
		assert_int_equal(actor.store->ops->scan(actor.store, &listener.scan), IDEM_OK);
		assert_ok(listener.scan.status);
	}
	(void)alarm(0);
	assert_int_equal(listener.removed, CELLS);
	idem_store_close(actor.store);
	idem_store_close(listener.other.store);
	memory_world_free(&world);
}
