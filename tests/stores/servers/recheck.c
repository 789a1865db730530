/* A store behind a proxy, on a loop where the test decides when a minute has passed. */
#include "recheck.h"

#include <idem/condition.h>

#define TIMEOUT_MS 20000

/* ---- the loop ---- */

static struct idem_loop *
inner(struct idem_loop *loop)
{
	return ((struct proxied *)loop)->scene.actor.loop;
}

static uint64_t
now_ms(struct idem_loop *loop)
{
	return inner(loop)->ops->now_ms(inner(loop));
}

static void
timer_start(struct idem_loop *loop, struct idem_timer *timer, uint64_t after_ms)
{
	if (after_ms > 30000 && after_ms <= 60000)
		((struct proxied *)loop)->minute = timer;
	inner(loop)->ops->timer_start(inner(loop), timer, after_ms);
}

static void
timer_stop(struct idem_loop *loop, struct idem_timer *timer)
{
	inner(loop)->ops->timer_stop(inner(loop), timer);
}

static int
fd_watch(struct idem_loop *loop, struct idem_fd *watch, unsigned readiness)
{
	return inner(loop)->ops->fd_watch(inner(loop), watch, readiness);
}

static const struct idem_loop_ops ops = {now_ms, timer_start, timer_stop, fd_watch};

/* ---- the store ---- */

static void
observe(void *data, enum idem_condition condition, uint64_t value)
{
	struct proxied *proxied = data;

	(void)value;
	proxied->changes += condition == IDEM_CONDITION_SERVER_CHANGED;
}

static void
take_turn(struct proxied *proxied, uint64_t began_ms)
{
	if (scene_now_ms(&proxied->scene) - began_ms > TIMEOUT_MS)
		fail_msg("the store does not settle:\n%s", proxied->scene.world.report);
	scene_run(&proxied->scene, 2);
}

void
proxied_open(struct proxied *proxied, unsigned server_port, const char *before, const char *after,
             int connections)
{
	struct server_scene *scene = &proxied->scene;
	uint64_t began_ms = scene_now_ms(scene);

	proxied->loop = (struct idem_loop){.ops = &ops};
	proxied->minute = NULL;
	proxied->changes = 0;
	proxied->proxy = proxy_make(scene->actor.loop, NULL, NULL, server_port);
	(void)snprintf(scene->world.uri, sizeof scene->world.uri, "%s127.0.0.1:%u%s", before,
	               proxy_port(proxied->proxy), after);
	scene->world.timeout_ms = TIMEOUT_MS;
	scene->actor.store = server_world_open(&scene->world, &proxied->loop);
	assert_non_null(scene->actor.store);
	assert_ok(idem_store_observe(scene->actor.store, observe, proxied));
	assert_int_equal(scene_claim(scene), IDEM_EXECUTE);
	while (scene->world.connections != connections)
		take_turn(proxied, began_ms);
	scene->world.report[0] = '\0';
}

void
proxied_close(struct proxied *proxied)
{
	scene_close(&proxied->scene);
	proxy_free(proxied->proxy);
}

void
proxied_begin_check(struct proxied *proxied)
{
	struct idem_timer *minute = proxied->minute;

	assert_non_null(minute);
	proxied->minute = NULL;
	timer_stop(&proxied->loop, minute);
	timer_start(&proxied->loop, minute, 0);
}

/* The store sets the next minute when a check has ended. */
void
proxied_check(struct proxied *proxied)
{
	struct server_scene *scene = &proxied->scene;
	uint64_t began_ms = scene_now_ms(scene);
	int connections = scene->world.connections;
	unsigned open = proxy_open(proxied->proxy);

	proxied_begin_check(proxied);
	do
		take_turn(proxied, began_ms);
	while (proxied->minute == NULL || scene->world.connections != connections ||
	       proxy_open(proxied->proxy) > open);
}

void
proxied_assert_quiet_check(struct proxied *proxied)
{
	unsigned made = proxy_made(proxied->proxy);

	proxied_check(proxied);
	assert_int_equal(scene_claim(&proxied->scene), IDEM_EXECUTE);
	assert_int_equal(proxy_made(proxied->proxy), made + 1);
	assert_string_equal(proxied->scene.world.report, "");
	assert_int_equal(proxied->changes, 0);
}

void
proxied_assert_at_redis(struct proxied *proxied, const struct redis_server *server)
{
	long before = strtol(redis_server_say(server, "DBSIZE"), NULL, 10);

	assert_int_equal(scene_claim(&proxied->scene), IDEM_EXECUTE);
	assert_int_equal(strtol(redis_server_say(server, "DBSIZE"), NULL, 10), before + 1);
}

void
proxied_assert_at_postgres(struct proxied *proxied, const struct postgres_server *server)
{
	long before = strtol(postgres_server_say(server, "SELECT count(*) FROM idem.cells"), NULL, 10);

	assert_int_equal(scene_claim(&proxied->scene), IDEM_EXECUTE);
	assert_int_equal(strtol(postgres_server_say(server, "SELECT count(*) FROM idem.cells"), NULL, 10),
	                 before + 1);
}
