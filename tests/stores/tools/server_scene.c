/* One user of a store on a server that has all kinds of trouble. */
#include "server_scene.h"

#define PATIENCE_MS 10000
#define TURN_MS 10
/* For a busy machine. */
#define SLACK_MS 600

/* ---- the world ---- */

static void
begin(struct server_scene *scene)
{
	memset(scene, 0, sizeof *scene);
	assert_ok(idem_poll_loop_new(&scene->actor.loop));
}

void
scene_make_redis(struct server_scene *scene, const char *const *more)
{
	begin(scene);
	server_world_make_redis(&scene->world, more);
}

void
scene_make_postgres(struct server_scene *scene, const char *const *more)
{
	begin(scene);
	server_world_make_postgres(&scene->world, more);
}

void
scene_free(struct server_scene *scene)
{
	scene_close(scene);
	idem_poll_loop_free(scene->actor.loop);
	server_world_free(&scene->world);
}

/* ---- the store ---- */

void
scene_open_uri(struct server_scene *scene, const char *uri)
{
	if (uri != scene->world.uri) /* it is opened again */
		(void)snprintf(scene->world.uri, sizeof scene->world.uri, "%s", uri);
	scene->actor.store = server_world_open(&scene->world, scene->actor.loop);
	if (scene->actor.store == NULL)
		fail_msg("%s: %s", uri, scene->world.why);
}

void
scene_open(struct server_scene *scene, const char *options)
{
	const struct postgres_server *postgres = &scene->world.postgres;
	char uri[sizeof scene->world.uri];

	if (scene->world.is_redis)
		(void)snprintf(uri, sizeof uri, "unix:%s%s", scene->world.redis.socket, options);
	else
		(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?host=%s&port=%u%s",
		               postgres->directory, postgres->port, options);
	scene_open_uri(scene, uri);
}

void
scene_close(struct server_scene *scene)
{
	idem_store_close(scene->actor.store);
	scene->actor.store = NULL;
}

/* ---- requests ---- */

struct request
scene_key(struct server_scene *scene)
{
	return actor_request(scene->next_key++, LEASE_MS, TTL_MS);
}

int
scene_claim(struct server_scene *scene)
{
	struct request request = scene_key(scene);

	return actor_claim(&scene->actor, &request, NULL);
}

int
scene_claim_in_time(struct server_scene *scene, uint64_t within_ms)
{
	uint64_t began_ms = scene_now_ms(scene);
	int verdict = scene_claim(scene);

	assert_true(scene_now_ms(scene) - began_ms <= within_ms + SLACK_MS);
	return verdict;
}

struct claim
scene_win(struct server_scene *scene, const struct request *request)
{
	struct claim claim;

	assert_int_equal(actor_claim(&scene->actor, request, &claim), IDEM_EXECUTE);
	return claim;
}

/* ---- time ---- */

uint64_t
scene_now_ms(const struct server_scene *scene)
{
	return scene->actor.loop->ops->now_ms(scene->actor.loop);
}

void
scene_run(struct server_scene *scene, int64_t ms)
{
	(void)(idem_poll_loop_run(scene->actor.loop, NULL, ms) == IDEM_OK);
}

uint64_t
scene_recover(struct server_scene *scene)
{
	uint64_t began_ms = scene_now_ms(scene);

	for (;;) {
		uint64_t since_ms = scene_now_ms(scene) - began_ms;

		if (scene_claim(scene) == IDEM_EXECUTE)
			return since_ms;
		if (since_ms > PATIENCE_MS)
			fail_msg("the store does not recover:\n%s", scene->world.report);
		scene_run(scene, TURN_MS);
	}
}

/* ---- what it says ---- */

void
scene_assert_reported(const struct server_scene *scene, const char *text)
{
	if (strstr(scene->world.report, text) == NULL)
		fail_msg("it said\n%s, and not %s", scene->world.report, text);
}

void
scene_await_report(struct server_scene *scene, const char *text)
{
	uint64_t until_ms = scene_now_ms(scene) + PATIENCE_MS;

	while (strstr(scene->world.report, text) == NULL && scene_now_ms(scene) <= until_ms)
		scene_run(scene, TURN_MS);
	scene_assert_reported(scene, text);
}

void
scene_await_server(struct server_scene *scene, const char *question, const char *text)
{
	const struct server_world *world = &scene->world;
	uint64_t until_ms = scene_now_ms(scene) + PATIENCE_MS;
	const char *answer;

	do {
		if (scene_now_ms(scene) > until_ms)
			fail_msg("%s was never answered with %s", question, text);
		scene_run(scene, TURN_MS);
		answer = world->is_redis ? redis_server_say(&world->redis, "%s", question)
		                         : postgres_server_say(&world->postgres, "%s", question);
	} while (answer == NULL || strstr(answer, text) == NULL);
	/* A proxy may have to read and to write, before the store reads and tells. */
	for (int turn = 0; turn < 4; turn++)
		scene_run(scene, 0);
}
