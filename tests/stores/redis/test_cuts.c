/* Cut connections (servers/cuts.h) that only Redis has: its greeting, replicas, a cluster, Sentinels. */
#include "../../support/test.h"
#include "../servers/cuts.h"
#include "../tools/server_world.h"

#define TRIES_MAX 100

struct scene {
	struct server_world world;
	struct redis_server second; /* a replica, or a Sentinel */
	char path[96];              /* of the proxy's socket */
	const char *options;
	const char *form; /* of the store's URI, with the proxy's port; NULL: its path */
	struct cuts cuts;
};

/* ---- the scene ---- */

static struct idem_store *
open_store(void *data, struct idem_loop *loop)
{
	struct scene *scene = data;

	if (scene->form != NULL)
		(void)snprintf(scene->world.uri, sizeof scene->world.uri, scene->form,
		               proxy_port(scene->cuts.proxy));
	else
		(void)snprintf(scene->world.uri, sizeof scene->world.uri, "unix:%s?connections=1%s",
		               scene->path, scene->options);
	scene->world.timeout_ms = CUTS_TIMEOUT_MS;
	return server_world_open(&scene->world, loop);
}

/* A server, and nobody yet who uses it. */
static struct scene *
scene_make_server(const char *options, const char *const *more)
{
	struct scene *scene = calloc(1, sizeof *scene);

	assert_non_null(scene);
	scene->options = options;
	server_world_make_redis(&scene->world, more);
	scene->cuts = (struct cuts){
		.open = open_store, .data = scene, .tries = TRIES_MAX, .report = scene->world.report};
	cuts_make(&scene->cuts);
	return scene;
}

static void
scene_put_proxy(struct scene *scene, const char *path, const char *server_path, unsigned server_port)
{
	scene->cuts.proxy = proxy_make(scene->cuts.loop, path, server_path, server_port);
}

static void
open_other(struct scene *scene, const char *form, unsigned port)
{
	if (form != NULL)
		(void)snprintf(scene->world.uri, sizeof scene->world.uri, form, port);
	else
		(void)snprintf(scene->world.uri, sizeof scene->world.uri, "unix:%s%s%s",
		               scene->world.redis.socket, *scene->options != '\0' ? "?" : "",
		               *scene->options != '\0' ? scene->options + 1 : "");
	scene->world.timeout_ms = 3000;
	scene->cuts.other.store = server_world_open(&scene->world, scene->cuts.loop);
	assert_non_null(scene->cuts.other.store);
}

static struct scene *
scene_make(const char *options, const char *const *more)
{
	struct scene *scene = scene_make_server(options, more);

	(void)snprintf(scene->path, sizeof scene->path, "%s/proxy", scene->world.redis.directory);
	scene_put_proxy(scene, scene->path, scene->world.redis.socket, 0);
	open_other(scene, NULL, 0);
	cuts_open(&scene->cuts);
	return scene;
}

static void
scene_free(struct scene *scene)
{
	cuts_free(&scene->cuts);
	server_world_free(&scene->world);
	if (scene->second.pid != 0)
		redis_server_free(&scene->second);
	free(scene);
}

/* ---- tests ---- */

void
cuts_on_new_server(const struct deed *deed, uint64_t out, uint64_t back, unsigned step)
{
	struct scene *scene = scene_make("", NULL);

	cuts_everywhere(&scene->cuts, deed, out, back, step);
	scene_free(scene);
}

TEST(a_greeting_that_was_cut_off_is_begun_anew)
{
	static const char *const more[] = {"--requirepass", "open sesame", NULL};
	struct scene *scene;

	scene = scene_make("&password=open%20sesame&db=3", more);
	cuts_everywhere(&scene->cuts, &cuts_beginnings, 1100, 10000, 31);
	scene_free(scene);
}

/* An acknowledgement is then two replies: the server's own, and how many replicas have it. */
TEST(what_replicas_must_have_is_counted_on_only_when_they_do)
{
	struct scene *scene = scene_make("&wait_replicas=1,1000", NULL);

	redis_server_start_replica(&scene->second, &scene->world.redis);
	cuts_everywhere(&scene->cuts, &cuts_claims, 370, 10, 0);
	cuts_everywhere(&scene->cuts, &cuts_completions, 400, 10, 0);
	scene_free(scene);
}

/* The whole cluster is one node, which says that it is where the proxy is. */
TEST(a_cluster_is_found_though_the_connection_is_cut)
{
	char bus[8];
	const char *const more[] = {"--cluster-enabled", "yes", "--cluster-port", bus, NULL};
	struct scene *scene;
	const struct redis_server *server;

	(void)snprintf(bus, sizeof bus, "%u", free_port());
	scene = scene_make_server("", more);
	server = &scene->world.redis;
	assert_string_equal(redis_server_say(server, "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");
	redis_server_await(server, "CLUSTER INFO", "cluster_state:ok");
	scene_put_proxy(scene, NULL, server->socket, 0);
	assert_string_equal(redis_server_say(server, "CONFIG SET cluster-announce-port %u",
	                                     proxy_port(scene->cuts.proxy)),
	                    "OK");
	open_other(scene, "redis+cluster://127.0.0.1:%u", server->port);
	scene->form = "redis+cluster://127.0.0.1:%u?connections=1";
	cuts_open(&scene->cuts);
	cuts_everywhere(&scene->cuts, &cuts_claims, 370, 10, 0);
	cuts_everywhere(&scene->cuts, &cuts_openings, 60, 1000, 31);
	scene_free(scene);
}

/* The proxy is before the Sentinel. */
TEST(sentinels_are_asked_until_they_answer)
{
	struct scene *scene = scene_make_server("", NULL);

	redis_server_start_sentinel(&scene->second, &scene->world.redis, 1);
	scene_put_proxy(scene, NULL, NULL, scene->second.port);
	open_other(scene, "redis://127.0.0.1:%u", scene->world.redis.port);
	scene->form = "redis+sentinel://127.0.0.1:%u/shop?connections=1";
	cuts_open(&scene->cuts);
	cuts_everywhere(&scene->cuts, &cuts_openings, 60, 1000, 31);
	scene_free(scene);
}
