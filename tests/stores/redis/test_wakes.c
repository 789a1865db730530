/* Changes are told on another connection than answers: whatever comes first, nobody sleeps through the end.
 */
#include "stage.h"

/* By the order in which they are made. */
enum { ANSWERS, CHANGES };

struct listener {
	struct idem_watch watch;
	unsigned hints;
};

static void
changed(struct idem_watch *watch)
{
	((struct listener *)(void *)((char *)watch - offsetof(struct listener, watch)))->hints++;
}

static void
listen_to(struct stage *stage, struct listener *listener, const struct request *request)
{
	*listener = (struct listener){.watch = {.id = request->id, .changed = changed}};
	assert_ok(scene_store(stage)->ops->watch(scene_store(stage), &listener->watch));
}

static void
await_hint(struct stage *stage, const struct listener *listener)
{
	for (int i = 0; i < 500 && listener->hints == 0; i++)
		scene_run(&stage->scene, 10);
	assert_true(listener->hints > 0);
}

static struct claim
owned(struct stage *stage, const struct request *request)
{
	struct claim claim;

	assert_int_equal(actor_claim(&stage->owner, request, &claim), IDEM_EXECUTE);
	return claim;
}

static void
end_by_owner(struct stage *stage, const struct request *request, const struct claim *claim)
{
	assert_int_equal(actor_complete(&stage->owner, request, claim, bytes_of("paid")), IDEM_RECORDED);
}

/* Both connections are there, and do what they are for. */
static void
warm_up(struct stage *stage)
{
	struct request request = scene_key(&stage->scene);
	struct claim claim = owned(stage, &request);
	struct listener listener;

	assert_int_equal(actor_claim(&stage->scene.actor, &request, NULL), IDEM_IN_PROGRESS);
	listen_to(stage, &listener, &request);
	assert_int_equal(actor_claim(&stage->scene.actor, &request, NULL), IDEM_IN_PROGRESS);
	end_by_owner(stage, &request, &claim);
	await_hint(stage, &listener);
	scene_store(stage)->ops->unwatch(scene_store(stage), &listener.watch);
}

TEST(an_end_between_the_question_and_the_subscription_is_hinted_whatever_is_heard_first)
{
	struct stage stage;
	struct request request;
	struct claim claim;
	struct listener listener;
	struct idem_io io = {.done = done, .status = IDEM_PENDING};
	long long scripts;

	stage_make(&stage);
	warm_up(&stage);
	request = scene_key(&stage.scene);
	claim = owned(&stage, &request);
	proxy_hold(stage.proxy, CHANGES, PROXY_TO_SERVER, true);
	listen_to(&stage, &listener, &request);
	proxy_hold(stage.proxy, ANSWERS, PROXY_TO_CLIENT, true);
	scripts = scripts_run(&stage);
	io.id = request.id;
	io.write = (struct idem_cell){.tag = actor_tag(),
	                              .state = IDEM_LOCKED,
	                              .attempt = 1,
	                              .lease_ms = 1000,
	                              .retain_ms = 60000,
	                              .fingerprint = request.fingerprint};
	assert_int_equal(scene_store(&stage)->ops->cas(scene_store(&stage), &io), IDEM_PENDING);
	await_scripts(&stage, scripts + 1);
	end_by_owner(&stage, &request, &claim); /* nobody listens yet */
	assert_int_equal(io.status, IDEM_PENDING);
	proxy_hold(stage.proxy, CHANGES, PROXY_TO_SERVER, false);
	scene_await_server(&stage.scene, "INFO commandstats",
	                   "cmdstat_subscribe:calls=2,"); /* now somebody does */
	assert_int_equal(io.status, IDEM_PENDING);
	listener.hints = 0;
	proxy_hold(stage.proxy, ANSWERS, PROXY_TO_CLIENT, false);
	for (int i = 0; i < 500 && io.status == IDEM_PENDING; i++)
		scene_run(&stage.scene, 10);
	assert_ok(io.status);
	assert_int_equal(io.seen.state, IDEM_LOCKED);
	scene_store(&stage)->ops->release(scene_store(&stage), &io);
	await_hint(&stage, &listener);
	scene_store(&stage)->ops->unwatch(scene_store(&stage), &listener.watch);
	stage_free(&stage);
}

/* Rights to listen that were missing, and are given while a connection lives, are found by the next watch. */
TEST(who_may_listen_at_last_hears_of_all_that_is_watched)
{
	struct stage stage = {0};
	struct request early, late;
	struct claim claim;
	struct listener first, second;

	scene_make_redis(&stage.scene, NULL);
	(void)redis_server_say(&stage.scene.world.redis,
	                       "ACL SETUSER bob on >sesame ~idem:* resetchannels +@all");
	scene_open(&stage.scene, "?user=bob&password=sesame");
	early = scene_key(&stage.scene);
	late = scene_key(&stage.scene);
	assert_int_equal(actor_claim(&stage.scene.actor, &early, &claim), IDEM_EXECUTE);
	listen_to(&stage, &first, &early);
	scene_await_report(&stage.scene,
	                   "waiting duplicates get no notifications and poll once a second: NOPERM");
	(void)redis_server_say(&stage.scene.world.redis, "ACL SETUSER bob allchannels");
	listen_to(&stage, &second, &late);
	await_hint(&stage, &first); /* it may have missed something */
	first.hints = 0;
	assert_int_equal(actor_claim(&stage.scene.actor, &early, NULL), IDEM_IN_PROGRESS);
	assert_int_equal(actor_complete(&stage.scene.actor, &early, &claim, bytes_of("paid")), IDEM_RECORDED);
	await_hint(&stage, &first);
	scene_store(&stage)->ops->unwatch(scene_store(&stage), &first.watch);
	scene_store(&stage)->ops->unwatch(scene_store(&stage), &second.watch);
	scene_free(&stage.scene);
}

TEST(what_redis_cannot_keep_is_refused_before_it_is_sent)
{
	static const char nothing[1];
	struct server_scene scene;
	struct request request;
	struct claim claim;

	scene_make_redis(&scene, NULL);
	scene_open(&scene, "");
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	/* Not one of its bytes is looked at. */
	assert_int_equal(actor_complete(&scene.actor, &request, &claim,
	                                (struct idem_bytes){nothing, IDEM_REDIS_PAYLOAD_MAX + 1}),
	                 IDEM_E_FULL);
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("short")), IDEM_RECORDED);
	scene_free(&scene);
}
