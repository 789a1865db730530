/* One user of a store on a server, Redis or PostgreSQL, that has all kinds of trouble. */
#ifndef IDEM_TEST_SERVER_SCENE_H
#define IDEM_TEST_SERVER_SCENE_H

#include "../../support/test.h"
#include "actor.h"
#include "server_world.h"

#define LEASE_MS 60000
#define TTL_MS 120000

struct server_scene {
	struct actor actor;
	uint64_t next_key;
	struct server_world world;
};

/* more: see redis_server_start() and postgres_server_start().  The store is opened by scene_open(). */
void scene_make_redis(struct server_scene *scene, const char *const *more);
void scene_make_postgres(struct server_scene *scene, const char *const *more);
void scene_free(struct server_scene *scene);

/* At the server's socket, with these options: from "?" on for Redis, from "&" on for PostgreSQL. */
void scene_open(struct server_scene *scene, const char *options);
/* With this URI. */
void scene_open_uri(struct server_scene *scene, const char *uri);
void scene_close(struct server_scene *scene);

struct request scene_key(struct server_scene *scene);
/* A claim of a new key: its verdict, or its status. */
int scene_claim(struct server_scene *scene);
/* The same; fails the test if it takes much longer than that. */
int scene_claim_in_time(struct server_scene *scene, uint64_t within_ms);
/* A claim that must be won. */
struct claim scene_win(struct server_scene *scene, const struct request *request);
/* Until claims are taken: for how long that was, in ms. Fails the test if it takes too long. */
uint64_t scene_recover(struct server_scene *scene);
/* Fails the test if the store has not complained of this. */
void scene_assert_reported(const struct server_scene *scene, const char *text);
/* Until it does. */
void scene_await_report(struct server_scene *scene, const char *text);
/* Runs the loop until the server's answer to a command or statement contains the text, and the store has read
 * what the server sent it before. */
void scene_await_server(struct server_scene *scene, const char *question, const char *text);
void scene_run(struct server_scene *scene, int64_t ms);
uint64_t scene_now_ms(const struct server_scene *scene);

#endif
