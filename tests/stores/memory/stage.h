/* The fixture for TEST_F(): a memory store of REGION_BYTES, which the including file defines.  The store is
 * checked after each case. */
#ifndef IDEM_TEST_STAGE_H
#define IDEM_TEST_STAGE_H

#include "../../support/test.h"
#include "../tools/actor.h"
#include "../tools/memory_world.h"

struct stage {
	struct memory_world world;
	struct actor actor;
};

static int
set_up(void **state)
{
	static struct stage stage;

	*state = &stage;
	if (!memory_world_make(&stage.world, REGION_BYTES))
		return -1;
	stage.actor.store = memory_world_open(&stage.world, NULL);
	return stage.actor.store != NULL ? 0 : -1;
}

static int
tear_down(void **state)
{
	struct stage *stage = *state;
	char fault[128] = "";

	if (idem_memory_verify(stage->actor.store, fault, sizeof fault) != IDEM_OK)
		fail_msg("%s", fault);
	idem_store_close(stage->actor.store);
	memory_world_free(&stage->world);
	return 0;
}

#endif
