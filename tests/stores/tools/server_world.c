/* A store for tests on a server that goes with it. */
#include "server_world.h"

#include <signal.h>
#include <time.h>

#include "../../support/test.h"

#define PATIENT_MS 20000

void
server_world_make_redis(struct server_world *world, const char *const *more)
{
	memset(world, 0, sizeof *world);
	world->is_redis = true;
	redis_server_start(&world->redis, more);
	(void)snprintf(world->uri, sizeof world->uri, "unix:%s", world->redis.socket);
}

void
server_world_make_postgres(struct server_world *world, const char *const *more)
{
	memset(world, 0, sizeof *world);
	postgres_server_start(&world->postgres, more);
	(void)snprintf(world->uri, sizeof world->uri, "postgres://gateway@/postgres?host=%s&port=%u",
	               world->postgres.directory, world->postgres.port);
}

void
server_world_make(struct server_world *world, bool is_redis)
{
	if (is_redis)
		server_world_make_redis(world, NULL);
	else
		server_world_make_postgres(world, NULL);
}

void
server_world_signal(const struct server_world *world, int signal)
{
	if (world->is_redis)
		redis_server_signal(&world->redis, signal);
	else
		postgres_server_signal_all(&world->postgres, signal);
}

void
server_world_kill(struct server_world *world)
{
	if (world->is_redis)
		redis_server_end(&world->redis, SIGKILL);
	else
		postgres_server_end(&world->postgres, SIGQUIT);
}

void
server_world_free(struct server_world *world)
{
	assert_int_equal(world->connections, 0); /* each that was told of was taken back */
	if (world->is_redis)
		redis_server_free(&world->redis);
	else
		postgres_server_free(&world->postgres);
}

static void
hear(void *data, const char *sentence)
{
	struct server_world *world = data;
	size_t len = strlen(world->report);

	(void)snprintf(world->report + len, sizeof world->report - len, "%s\n", sentence);
	world->reports++;
}

static void
count(void *data, int change, bool again)
{
	struct server_world *world = data;

	(void)again;
	world->connections += change;
}

int
server_world_try_to_open(struct server_world *world, struct idem_loop *loop, struct idem_store **ret)
{
	const struct idem_redis_options redis = {.uri = world->uri,
	                                         .loop = loop,
	                                         .timeout_ms = world->timeout_ms,
	                                         .report = hear,
	                                         .connected = count,
	                                         .report_data = world};
	const struct idem_postgres_options postgres = {.uri = world->uri,
	                                               .loop = loop,
	                                               .timeout_ms = world->timeout_ms,
	                                               .report = hear,
	                                               .connected = count,
	                                               .report_data = world};

	world->why[0] = '\0';
	return world->is_redis ? idem_redis_open(&redis, ret, world->why, sizeof world->why)
	                       : idem_postgres_open(&postgres, ret, world->why, sizeof world->why);
}

struct idem_store *
server_world_open(struct server_world *world, struct idem_loop *loop)
{
	struct idem_store *store = NULL;

	return server_world_try_to_open(world, loop, &store) == IDEM_OK ? store : NULL;
}

struct idem_store *
server_world_open_quietly(void *data, struct idem_loop *loop)
{
	const struct server_world *world = data;
	const struct idem_redis_options redis = {.uri = world->uri, .loop = loop, .timeout_ms = PATIENT_MS};
	const struct idem_postgres_options postgres = {
		.uri = world->uri, .loop = loop, .timeout_ms = PATIENT_MS};
	struct idem_store *store = NULL;
	char why[512];
	int rc = world->is_redis ? idem_redis_open(&redis, &store, why, sizeof why)
	                         : idem_postgres_open(&postgres, &store, why, sizeof why);

	if (rc != IDEM_OK)
		(void)fprintf(stderr, "%s\n", why);
	return store;
}

void
server_world_advance(uint64_t ms)
{
	/* The server counts whole milliseconds, by a clock of its own: what has just ended here may not have
	 * there. */
	uint64_t there = ms + 5;
	struct timespec rest = {(time_t)(there / 1000), (long)(there % 1000) * 1000000};

	while (nanosleep(&rest, &rest) != 0)
		;
}
