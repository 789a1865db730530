/* The stores on servers, held to what every store promises. */
#include "../tools/server_world.h"
#include "conformance.h"

#include <stdio.h>
#include <string.h>

/* Whether it answers in time is not asked here, and the machine may be busy. */
#define TIMEOUT_MS 10000

static struct idem_store *
open_handle(struct conformance *fixture, struct idem_loop *loop)
{
	return server_world_open(fixture->data, loop);
}

static void
advance(struct conformance *fixture, uint64_t ms)
{
	(void)fixture;
	server_world_advance(ms);
}

static int
complaints(struct conformance *fixture)
{
	const struct server_world *world = fixture->data;

	if (world->reports > 0)
		(void)fprintf(stderr, "it complained:\n%s", world->report);
	return world->reports > 0;
}

/* One of them, by its name: postgres, redis or redis-batches. */
int
main(int argc, char **argv)
{
	struct server_world world;
	struct conformance fixture = {
		.name = argv[argc - 1],
		.unit_ms = 350,
		.payload_max = (size_t)5 << 20,
		.open = open_handle,
		.advance = advance,
		.complaints = complaints,
		.sleeps = true,
		.data = &world,
	};
	int failed;

	server_world_make(&world, strcmp(fixture.name, "postgres") != 0);
	fixture.takes_riders = strcmp(fixture.name, "redis-batches") == 0;
	if (world.is_redis)
		(void)snprintf(world.uri, sizeof world.uri, "unix:%s?%s", world.redis.socket,
		               fixture.takes_riders ? "batch=on&connections=1" : "batch=off");
	world.timeout_ms = TIMEOUT_MS;
	failed = conformance_run(&fixture);
	server_world_free(&world);
	return failed;
}
