/* A master that was replaced, cannot know it, and refuses: the Sentinels are asked again, until one names the
 * other. */
#include <signal.h>

#include "../tools/server_scene.h"

#define TIMEOUT_MS 400
#define FOUND_WITHIN_MS 3000

/* Each Sentinel names the master that it can see. */
struct split {
	struct server_scene scene; /* the new master */
	struct redis_server old;
	struct redis_server replica; /* of the new one */
	struct redis_server sentinels[3];
};

static void
begin(struct split *split, const char *options)
{
	static const char *const master[] = {"--repl-diskless-sync-delay", "0", "--min-replicas-to-write",
	                                     "1", NULL};
	struct redis_server *sentinels = split->sentinels, *now = &split->scene.world.redis;
	char uri[256];

	*split = (struct split){.old = {.pid = 0}};
	scene_make_redis(&split->scene, master);
	redis_server_start(&split->old, master);
	redis_server_start_replica(&split->replica, now);
	redis_server_start_sentinel(&sentinels[0], &split->old, 3);
	redis_server_start_sentinel(&sentinels[1], now, 3);
	redis_server_start_sentinel(&sentinels[2], now, 3);
	split->scene.world.timeout_ms = TIMEOUT_MS;
	(void)snprintf(uri, sizeof uri, "redis+sentinel://127.0.0.1:%u,127.0.0.1:%u,127.0.0.1:%u/shop%s",
	               sentinels[0].port, sentinels[1].port, sentinels[2].port, options);
	scene_open_uri(&split->scene, uri);
}

static void
end(struct split *split)
{
	scene_free(&split->scene);
	redis_server_free(&split->old);
	redis_server_free(&split->replica);
	for (size_t i = 0; i < 3; i++)
		redis_server_free(&split->sentinels[i]);
}

/* And none goes back to the old one. */
static void
assert_moves(struct split *split)
{
	assert_int_equal(scene_claim(&split->scene), IDEM_E_UNAVAILABLE);
	assert_true(scene_recover(&split->scene) < FOUND_WITHIN_MS);
	for (int i = 0; i < 50; i++)
		assert_int_equal(scene_claim(&split->scene), IDEM_EXECUTE);
}

TEST(one_that_lacks_replicas_to_write_is_left)
{
	struct split split;

	begin(&split, "");
	assert_moves(&split);
	end(&split);
}

TEST(one_whose_replicas_do_not_answer_is_left)
{
	struct split split;

	begin(&split, "?wait_replicas=1,200");
	(void)redis_server_say(&split.old, "CONFIG SET min-replicas-to-write 0");
	assert_int_equal(scene_claim(&split.scene), IDEM_E_INDOUBT);
	assert_true(scene_recover(&split.scene) < FOUND_WITHIN_MS);
	end(&split);
}

TEST(one_is_left_though_the_next_sentinel_does_not_answer)
{
	struct split split;

	begin(&split, "");
	redis_server_signal(&split.sentinels[1], SIGSTOP);
	assert_moves(&split);
	end(&split);
}
