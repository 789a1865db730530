/* A store for tests on a server that goes with it, Redis or PostgreSQL. */
#ifndef IDEM_TEST_SERVER_WORLD_H
#define IDEM_TEST_SERVER_WORLD_H

#include <stdatomic.h>

#include <idem/idem.h>

#include "postgres_server.h"
#include "redis_server.h"

struct server_world {
	bool is_redis; /* which of these there is */
	struct redis_server redis;
	struct postgres_server postgres;
	char uri[512];       /* of its socket, as the role "gateway"; a test may write another one */
	uint64_t timeout_ms; /* 0: the store's own */
	char why[512];       /* of the last open that failed */
	char report[8192];   /* all of them, a line each */
	unsigned reports;
	atomic_int connections; /* of its stores, in all threads */
};

/* more: see redis_server_start() and postgres_server_start().  Fail the test. */
void server_world_make_redis(struct server_world *world, const char *const *more);
void server_world_make_postgres(struct server_world *world, const char *const *more);
void server_world_free(struct server_world *world);
/* Either of them, with the default settings. */
void server_world_make(struct server_world *world, bool is_redis);
/* Signals all processes of the server. */
void server_world_signal(const struct server_world *world, int signal);
/* Ends the server at once, as a crash would. */
void server_world_kill(struct server_world *world);

/* As the store's own function for that; world->why tells. */
int server_world_try_to_open(struct server_world *world, struct idem_loop *loop, struct idem_store **ret);
/* NULL if that failed. */
struct idem_store *server_world_open(struct server_world *world, struct idem_loop *loop);
/* For any thread or process: notes nothing in the struct server_world, and has a long timeout. */
struct idem_store *server_world_open_quietly(void *data, struct idem_loop *loop);
/* Time passes for the server as for all: this sleeps. */
void server_world_advance(uint64_t ms);

#endif
