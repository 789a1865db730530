/* Two users of one Redis: one behind a proxy that the test controls, and one that is connected directly. */
#ifndef IDEM_TEST_REDIS_STAGE_H
#define IDEM_TEST_REDIS_STAGE_H

#include "../tools/proxy.h"
#include "../tools/server_scene.h"

struct stage {
	struct server_scene scene; /* behind the proxy */
	struct proxy *proxy;
	struct actor owner; /* beside it */
};

static inline void
done(struct idem_io *io)
{
	(void)io;
}

static inline struct idem_store *
scene_store(struct stage *stage)
{
	return stage->scene.actor.store;
}

/* By the server, since it was started. */
static inline long long
scripts_run(struct stage *stage)
{
	const char *stats = redis_server_say(&stage->scene.world.redis, "INFO commandstats");
	const char *found = strstr(stats, "cmdstat_evalsha:calls=");
	long long calls = 0;

	if (found != NULL)
		assert_int_equal(sscanf(found, "cmdstat_evalsha:calls=%lld", &calls), 1);
	return calls;
}

/* Until the server has carried out so many scripts. */
static inline void
await_scripts(struct stage *stage, long long count)
{
	for (int i = 0; i < 500 && scripts_run(stage) < count; i++)
		scene_run(&stage->scene, 10);
	assert_int_equal(scripts_run(stage), count);
}

static inline void
stage_make_with(struct stage *stage, const char *options)
{
	struct redis_server *server = &stage->scene.world.redis;
	char path[256], uri[512];

	memset(stage, 0, sizeof *stage);
	scene_make_redis(&stage->scene, NULL);
	stage->owner.loop = stage->scene.actor.loop;
	(void)snprintf(path, sizeof path, "%s/proxy", server->directory);
	stage->proxy = proxy_make(stage->owner.loop, path, server->socket, 0);
	stage->scene.world.timeout_ms = 10000;
	(void)snprintf(uri, sizeof uri, "unix:%s?connections=1%s", path, options);
	scene_open_uri(&stage->scene, uri);
	(void)snprintf(stage->scene.world.uri, sizeof stage->scene.world.uri, "unix:%s", server->socket);
	stage->owner.store = server_world_open(&stage->scene.world, stage->owner.loop);
	assert_non_null(stage->owner.store);
}

static inline void
stage_make(struct stage *stage)
{
	stage_make_with(stage, "");
}

static inline void
stage_free(struct stage *stage)
{
	idem_store_close(stage->owner.store);
	idem_store_close(scene_store(stage));
	proxy_free(stage->proxy);
	stage->scene.actor.store = NULL;
	idem_poll_loop_free(stage->owner.loop);
	server_world_free(&stage->scene.world);
}

#endif
