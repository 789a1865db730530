/* Each minute, the Redis store checks that a new connection reaches the server that it uses. */
#include "../servers/recheck.h"

/* The ACL of docs/operate/redis.md, as it was released. */
#define RIGHTS                                                                                               \
	"on >secret ~idem:* &idem:* -@all +eval +evalsha +exists +getrange +set +del +pttl +pexpire "        \
	"+setrange +time +publish +subscribe +unsubscribe +ping +wait +info +select +asking +scan "          \
	"+cluster|slots +cluster|nodes +cluster|info"

static void
add_user(const struct redis_server *server, const char *more)
{
	assert_string_equal(redis_server_say(server, "ACL SETUSER gateway " RIGHTS), "OK");
	assert_string_equal(redis_server_say(server, "ACL SETUSER gateway %s", more), "OK");
}

static void
begin(struct proxied *proxied, const char *rights)
{
	scene_make_redis(&proxied->scene, NULL);
	add_user(&proxied->scene.world.redis, rights);
	proxied_open(proxied, proxied->scene.world.redis.port, "redis://gateway:secret@", "", 2);
}

static void
end(struct proxied *proxied, struct redis_server *other)
{
	proxied_close(proxied);
	scene_free(&proxied->scene);
	if (other != NULL)
		redis_server_free(other);
}

static void
assert_follows_its_proxy(const char *rights)
{
	struct proxied proxied;
	struct redis_server other = {0}, *first = &proxied.scene.world.redis;

	begin(&proxied, rights);
	assert_string_equal(redis_server_say(first, "ACL LOG RESET"), "OK");
	proxied_assert_quiet_check(&proxied);
	assert_string_equal(redis_server_say(first, "DBSIZE"), "2"); /* the check leaves no key */
	assert_null(strstr(redis_server_say(first, "ACL LOG"), "gateway"));

	redis_server_start(&other, NULL);
	add_user(&other, rights);
	proxy_aim(proxied.proxy, other.port);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
	proxied_assert_at_redis(&proxied, &other);
	scene_await_server(&proxied.scene, "INFO clients", "connected_clients:1\r");
	assert_int_equal(proxied.changes, 1);
	assert_null(strstr(proxied.scene.world.report, "cannot use the server"));
	end(&proxied, &other);
}

TEST(a_store_follows_its_proxy_to_another_server_and_says_so)
{
	assert_follows_its_proxy("+info");
}

TEST(a_store_that_may_not_ask_for_info_follows_its_proxy_too)
{
	assert_follows_its_proxy("-info");
}

TEST(a_server_that_names_itself_is_checked_without_a_write)
{
	struct proxied proxied;

	begin(&proxied, "+info");
	proxied_assert_quiet_check(&proxied);
	assert_null(strstr(redis_server_say(&proxied.scene.world.redis, "INFO commandstats"), "cmdstat_del"));
	end(&proxied, NULL);
}

static void
assert_leaves_a_full_server(const char *rights)
{
	struct proxied proxied;
	struct redis_server other = {0};

	begin(&proxied, rights);
	redis_server_start(&other, NULL);
	add_user(&other, rights);
	assert_string_equal(redis_server_say(&proxied.scene.world.redis, "CONFIG SET maxmemory 1"), "OK");
	proxy_aim(proxied.proxy, other.port);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
	proxied_assert_at_redis(&proxied, &other);
	end(&proxied, &other);
}

TEST(a_full_server_is_left_for_another_one)
{
	assert_leaves_a_full_server("+info");
}

TEST(a_full_server_without_info_is_left_too)
{
	assert_leaves_a_full_server("-info");
}

TEST(a_check_fails_if_neither_info_nor_a_write_is_possible)
{
	struct proxied proxied;

	begin(&proxied, "-info");
	assert_string_equal(redis_server_say(&proxied.scene.world.redis, "CONFIG SET maxmemory 1"), "OK");
	for (int i = 0; i < 3; i++)
		proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, UNCHECKED);
	assert_int_equal(proxied.changes, 0);
	end(&proxied, NULL);
}

static void
assert_quiet_failover(const char *rights)
{
	struct proxied proxied;
	struct redis_server replica = {0}, *master = &proxied.scene.world.redis;

	scene_make_redis(&proxied.scene, NULL);
	redis_server_start_replica(&replica, master);
	add_user(master, rights);
	add_user(&replica, rights);
	proxied_open(&proxied, master->port, "redis://gateway:secret@", "", 2);
	redis_server_await(&replica, "DBSIZE", "1");
	assert_string_equal(redis_server_say(&replica, "REPLICAOF NO ONE"), "OK");
	assert_string_equal(redis_server_say(master, "REPLICAOF 127.0.0.1 %u", replica.port), "OK");
	proxy_aim(proxied.proxy, replica.port);
	proxied_check(&proxied);
	proxied_assert_at_redis(&proxied, &replica);
	assert_null(strstr(proxied.scene.world.report, ANOTHER_SERVER));
	assert_int_equal(proxied.changes, 0);
	end(&proxied, &replica);
}

TEST(a_failover_raises_no_alarm_if_the_old_master_has_become_a_replica)
{
	assert_quiet_failover("+info");
	assert_quiet_failover("-info");
}

TEST(a_replica_is_followed_only_after_its_promotion_and_two_masters_are_reported)
{
	struct proxied proxied;
	struct redis_server replica = {0}, *master = &proxied.scene.world.redis;

	scene_make_redis(&proxied.scene, NULL);
	redis_server_start_replica(&replica, master);
	proxied_open(&proxied, master->port, "redis://", "", 2);
	proxy_aim(proxied.proxy, replica.port);
	proxied_assert_quiet_check(&proxied);
	proxied_assert_at_redis(&proxied, master);
	redis_server_await(&replica, "DBSIZE", "3");
	assert_string_equal(redis_server_say(&replica, "REPLICAOF NO ONE"), "OK");
	proxied_check(&proxied);
	proxied_assert_at_redis(&proxied, &replica);
	scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
	scene_assert_reported(&proxied.scene, STILL_WRITABLE);
	assert_int_equal(proxied.changes, 1);
	end(&proxied, &replica);
}

TEST(a_server_at_its_connection_limit_is_kept_and_reported_once_if_that_lasts)
{
	struct proxied proxied;

	begin(&proxied, "+info");
	assert_string_equal(redis_server_say(&proxied.scene.world.redis, "CONFIG SET maxclients 2"), "OK");
	proxied_assert_quiet_check(&proxied);
	proxied_assert_quiet_check(&proxied);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, UNCHECKED);
	proxied.scene.world.report[0] = '\0';
	proxied_assert_quiet_check(&proxied);
	end(&proxied, NULL);
}

TEST(a_store_can_be_closed_at_any_moment_of_a_check)
{
	struct proxied proxied;

	begin(&proxied, "-info");
	for (int turns = 0; turns < 24; turns++) {
		proxied_begin_check(&proxied);
		for (int i = 0; i < turns; i++)
			scene_run(&proxied.scene, 0);
		proxied_close(&proxied);
		proxied_open(&proxied, proxied.scene.world.redis.port, "redis://gateway:secret@", "", 2);
	}
	end(&proxied, NULL);
}

TEST(a_store_follows_its_proxy_to_other_sentinels)
{
	struct proxied proxied;
	struct redis_server other = {0}, sentinels[2] = {0};

	scene_make_redis(&proxied.scene, NULL);
	redis_server_start(&other, NULL);
	redis_server_start_sentinel(&sentinels[0], &proxied.scene.world.redis, 1);
	redis_server_start_sentinel(&sentinels[1], &other, 1);
	proxied_open(&proxied, sentinels[0].port, "redis+sentinel://", "/shop", 3);
	proxied_assert_quiet_check(&proxied);
	/* That check ends before the Sentinel answers, and the next would leave a running query alone. */
	for (int i = 0; i < 2000 && strstr(redis_server_say(&sentinels[0], "CLIENT LIST"), " sub=1 ") == NULL;
	     i++)
		scene_run(&proxied.scene, 5);
	proxy_aim(proxied.proxy, sentinels[1].port);
	proxied_begin_check(&proxied);
	for (int i = 0; i < 2000 && strcmp(redis_server_say(&other, "DBSIZE"), "0") == 0; i++) {
		(void)scene_claim(&proxied.scene);
		scene_run(&proxied.scene, 5);
	}
	proxied_assert_at_redis(&proxied, &other);
	end(&proxied, &other);
	redis_server_free(&sentinels[0]);
	redis_server_free(&sentinels[1]);
}

TEST(a_store_follows_its_proxy_to_another_cluster)
{
	struct proxied proxied;
	struct redis_server other = {0}, *nodes[] = {&proxied.scene.world.redis, &other};
	char buses[2][8];
	const char *more[2][7];

	for (size_t i = 0; i < 2; i++) {
		(void)snprintf(buses[i], sizeof buses[i], "%u", free_port());
		memcpy(more[i],
		       (const char *[]){"--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
		                        "--cluster-port", buses[i], NULL},
		       sizeof more[i]);
	}
	scene_make_redis(&proxied.scene, more[0]);
	redis_server_start(&other, more[1]);
	for (size_t i = 0; i < 2; i++)
		assert_string_equal(redis_server_say(nodes[i], "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");
	for (size_t i = 0; i < 2; i++)
		redis_server_await(nodes[i], "CLUSTER INFO", "cluster_state:ok");
	proxied_open(&proxied, nodes[0]->port, "redis+cluster://", "", 2);
	proxied_assert_quiet_check(&proxied);
	proxy_aim(proxied.proxy, other.port);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
	proxied_assert_at_redis(&proxied, &other);
	end(&proxied, &other);
}
