/* What replicas must have: nobody counts on a cell before they have it, whoever wrote it, and over whichever
 * connection it is found. */
#include <signal.h>

#include "../tools/server_scene.h"

#define TIMEOUT_MS 1000

struct pair {
	struct server_scene scene;
	struct redis_server replica;
	const char *options;
};

/* The rights that a user needed before there was a command for this. */
static const char older_rights[] = "+eval +evalsha +exists +getrange +set +del +pttl +time +publish "
				   "+subscribe +unsubscribe +ping +wait +info +select +asking +cluster +scan";

static void
begin(struct pair *pair, const char *options)
{
	static const char *const master[] = {
		"--repl-diskless-sync-delay", "0", "--appendonly", "yes", "--appendfsync", "always", NULL};

	*pair = (struct pair){.options = options};
	scene_make_redis(&pair->scene, master);
	redis_server_start_replica(&pair->replica, &pair->scene.world.redis);
	(void)redis_server_say(&pair->scene.world.redis, "ACL SETUSER old on >sesame ~idem:* &idem:* %s",
	                       older_rights);
	pair->scene.world.timeout_ms = TIMEOUT_MS;
	scene_open(&pair->scene, options);
	(void)scene_recover(&pair->scene);
}

static void
end(struct pair *pair)
{
	scene_free(&pair->scene);
	redis_server_free(&pair->replica);
}

/* As after a connection that broke, or to another gateway. */
static void
connect_anew(struct pair *pair)
{
	scene_close(&pair->scene);
	scene_open(&pair->scene, pair->options);
}

/* What is refused at first is not any more when the replica goes on. */
static void
go_on(struct pair *pair)
{
	redis_server_signal(&pair->replica, SIGCONT);
	(void)scene_recover(&pair->scene);
}

static const char *const users[] = {"?wait_replicas=1,200", "?wait_replicas=1,200&user=old&password=sesame"};

/* ---- found over another connection than it was written ---- */

static void
of_a_claim(struct pair *pair)
{
	struct actor *actor = &pair->scene.actor;
	struct request request = scene_key(&pair->scene);
	struct claim claim;

	redis_server_signal(&pair->replica, SIGSTOP);
	assert_int_equal(actor_claim(actor, &request, &claim), IDEM_E_INDOUBT);
	for (int i = 0; i < 3; i++) {
		connect_anew(pair);
		assert_int_equal(actor_claim_again(actor, &request, &claim), IDEM_E_UNAVAILABLE);
	}
	go_on(pair);
	assert_int_equal(actor_claim_again(actor, &request, &claim), IDEM_EXECUTE);
}

TEST(a_claim_that_is_found_again_executes_when_replicas_have_it)
{
	struct pair pair;

	for (size_t i = 0; i < 2; i++) {
		begin(&pair, users[i]);
		of_a_claim(&pair);
		end(&pair);
	}
}

/* Until then a failover would bring the first claim back, and nobody would release it. */
TEST(a_release_that_finds_the_next_claim_ends_when_replicas_have_that)
{
	struct pair pair;
	struct actor *actor = &pair.scene.actor;
	struct request request;
	struct claim claim;

	begin(&pair, users[0]);
	request = scene_key(&pair.scene);
	claim = scene_win(&pair.scene, &request);
	redis_server_signal(&pair.replica, SIGSTOP);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")), IDEM_E_INDOUBT);
	assert_int_equal(actor_claim(actor, &request, NULL), IDEM_E_INDOUBT);
	connect_anew(&pair);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")),
	                 IDEM_E_UNAVAILABLE);
	go_on(&pair);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")), IDEM_LOST);
	end(&pair);
}

static void
of_a_response(struct pair *pair)
{
	struct actor *actor = &pair->scene.actor;
	struct request request = scene_key(&pair->scene);
	struct claim claim = scene_win(&pair->scene, &request), found;

	redis_server_signal(&pair->replica, SIGSTOP);
	assert_int_equal(actor_complete(actor, &request, &claim, bytes_of("the answer")), IDEM_E_INDOUBT);
	connect_anew(pair);
	assert_int_equal(actor_claim(actor, &request, NULL), IDEM_E_UNAVAILABLE);
	go_on(pair);
	assert_int_equal(actor_claim(actor, &request, &found), IDEM_REPLAY);
	assert_int_equal(found.found.payload.len, strlen("the answer"));
	assert_in_range(found.found.age_ms, 0, TTL_MS / 2);
	claim_free(&found);
}

TEST(a_response_is_replayed_when_replicas_have_it)
{
	struct pair pair;

	for (size_t i = 0; i < 2; i++) {
		begin(&pair, users[i]);
		of_a_response(&pair);
		end(&pair);
	}
}

TEST(a_key_is_let_go_when_replicas_have_let_it_go)
{
	struct pair pair;
	struct actor *actor = &pair.scene.actor;
	struct request request;
	struct claim claim;

	begin(&pair, users[1]);
	request = scene_key(&pair.scene);
	claim = scene_win(&pair.scene, &request);
	redis_server_signal(&pair.replica, SIGSTOP);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")), IDEM_E_INDOUBT);
	connect_anew(&pair);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")),
	                 IDEM_E_UNAVAILABLE);
	go_on(&pair);
	assert_int_equal(actor_settle(actor, &request, &claim, IDEM_RELEASE, bytes_of("")), IDEM_RECORDED);
	assert_int_equal(actor_claim(actor, &request, NULL), IDEM_EXECUTE);
	end(&pair);
}

/* ---- what it takes ---- */

TEST(a_master_whose_replicas_can_forget_with_it_is_reported)
{
	static const char what[] = "its replicas then lose them too";
	struct pair pair;

	begin(&pair, users[0]);
	assert_null(strstr(pair.scene.world.report, what));
	(void)redis_server_say(&pair.scene.world.redis, "CONFIG SET appendonly no");
	connect_anew(&pair);
	scene_await_report(&pair.scene, what);
	end(&pair);
}

/* Its replicas copy it as soon as it is back; then it is gone for good. */
TEST(what_was_acknowledged_outlives_a_master_that_restarts_at_once)
{
	struct pair pair;
	struct server_scene *scene = &pair.scene;
	struct request request;

	begin(&pair, users[0]);
	request = scene_key(scene);
	(void)scene_win(scene, &request);
	redis_server_end(&scene->world.redis, SIGKILL);
	redis_server_start_again(&scene->world.redis);
	redis_server_await(&scene->world.redis, "INFO replication", "state=online");
	redis_server_end(&scene->world.redis, SIGKILL);
	(void)redis_server_say(&pair.replica, "REPLICAOF NO ONE");
	scene_close(scene);
	(void)snprintf(scene->world.uri, sizeof scene->world.uri, "unix:%s", pair.replica.socket);
	scene_open_uri(scene, scene->world.uri);
	assert_int_equal(actor_claim(&scene->actor, &request, NULL), IDEM_IN_PROGRESS);
	end(&pair);
}
