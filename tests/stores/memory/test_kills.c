/* The memory store, while its users are killed. */
#include "../../support/test.h"
#include "../tools/kills.h"
#include "../tools/memory_world.h"

static struct idem_store *
open_store(void *data, struct idem_loop *loop)
{
	const struct memory_world *world = data;
	struct idem_memory_options options = {.region = world->region, .len = world->len, .loop = loop};
	struct idem_store *store = NULL;

	return idem_memory_open(&options, &store) == IDEM_OK ? store : NULL;
}

TEST(no_kill_damages_the_store_or_changes_an_answer)
{
	struct memory_world world;
	struct kills kills = {
		.open = open_store, .verify = idem_memory_verify, .data = &world, .instants_us = 4000};

	assert_true(memory_world_make(&world, (size_t)4 << 20));
	kills_run(&kills);
	memory_world_free(&world);
}
