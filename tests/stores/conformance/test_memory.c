/* The memory store, held to what every store promises. */
#include "../tools/memory_world.h"
#include "../tools/shim.h"
#include "conformance.h"

#include <stdio.h>
#include <string.h>

static struct idem_store *
open_handle(struct conformance *fixture, struct idem_loop *loop)
{
	return memory_world_open(fixture->data, loop);
}

/* Always answers later, as a store behind a socket does. */
static struct idem_store *
open_late(struct conformance *fixture, struct idem_loop *loop)
{
	struct idem_store *inner = memory_world_open(fixture->data, loop);
	struct shim *shim = inner != NULL ? shim_open(inner, loop) : NULL;

	if (shim == NULL)
		return NULL;
	shim->fault = SHIM_LATE;
	shim->fault_to = SIZE_MAX;
	shim->late_ms = 0; /* the next turn of the loop */
	return &shim->base;
}

static void
advance(struct conformance *fixture, uint64_t ms)
{
	memory_world_advance(fixture->data, ms);
}

/* With the argument "late": behind the shim. */
int
main(int argc, char **argv)
{
	bool late = strcmp(argv[argc - 1], "late") == 0;
	struct memory_world world;
	struct conformance fixture = {
		.name = late ? "late memory" : "memory",
		.unit_ms = 1000,
		.payload_max = (size_t)5 << 20,
		.open = late ? open_late : open_handle,
		.advance = advance,
		.data = &world,
	};
	char fault[128] = "";
	struct idem_store *store;
	int failed;

	if (!memory_world_make(&world, (size_t)32 << 20)) {
		(void)fprintf(stderr, "the region could not be made\n");
		return 1;
	}
	failed = conformance_run(&fixture);
	store = memory_world_open(&world, NULL);
	if (store == NULL || idem_memory_verify(store, fault, sizeof fault) != IDEM_OK) {
		(void)fprintf(stderr, "after all that, the region is damaged: %s\n", fault);
		failed++;
	}
	idem_store_close(store);
	memory_world_free(&world);
	return failed;
}
