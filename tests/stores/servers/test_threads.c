/* Threads with a handle each race for the same keys; a build with TSan looks on. */
#include "../../support/test.h"
#include "../tools/race.h"
#include "../tools/server_world.h"

#define THREADS 4
#define KEYS (ON_REDIS ? short_or_full(400, 2000) : short_or_full(200, 1000))

static void
race(struct server_world *world)
{
	struct race *race = race_make(1, KEYS, THREADS, 60000);

	assert_non_null(race);
	assert_true(race_in_threads(race, server_world_open_quietly, world));
	assert_int_equal(race_wrong(race), 0);
	race_free(race);
}

/* Each handle may have threads of its own as well, which look up names or connect. */
TEST(of_many_threads_exactly_one_executes_each_key)
{
	struct server_world world;

	server_world_make(&world, ON_REDIS);
	race(&world);
	server_world_free(&world);
}

TEST(also_when_names_are_looked_up)
{
	struct server_world world;

	server_world_make(&world, ON_REDIS);
	if (ON_REDIS)
		(void)snprintf(world.uri, sizeof world.uri, "redis://localhost:%u?connections=4",
		               world.redis.port);
	else
		(void)snprintf(world.uri, sizeof world.uri,
		               "postgres://gateway@localhost:%u,127.0.0.1:%u/postgres?connections=4",
		               world.postgres.port, world.postgres.port);
	race(&world);
	server_world_free(&world);
}

/* Handles come and go while their connections are still being made. */
TEST(a_handle_may_be_closed_while_it_connects)
{
	struct server_world world;
	struct idem_loop *loop;

	server_world_make(&world, ON_REDIS);
	assert_ok(idem_poll_loop_new(&loop));
	for (unsigned i = 0; i < short_or_full(40, 200); i++) {
		struct idem_store *store = server_world_open_quietly(&world, loop);

		assert_non_null(store);
		(void)(idem_poll_loop_run(loop, NULL, i % 8) == IDEM_OK);
		idem_store_close(store);
	}
	idem_poll_loop_free(loop);
	if (ON_REDIS)
		redis_server_await(&world.redis, "INFO clients", "connected_clients:1\r");
	else
		postgres_server_await(&world.postgres,
		                      "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'", "0");
	server_world_free(&world);
}
