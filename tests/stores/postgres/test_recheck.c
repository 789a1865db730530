/* Each minute, the PostgreSQL store checks that a new connection reaches the server that it uses. */
#include <signal.h>

#include "../servers/recheck.h"
#include "../tools/pooler.h"
#include "../tools/postgres_connections.h"

static void
open_at(struct proxied *proxied, unsigned port, const char *before)
{
	proxied_open(proxied, port, before, "/postgres?connections=1", 1);
}

/* The store may ask the previous server, and leave it, after the check has ended. */
static void
check_and_move(struct proxied *proxied)
{
	unsigned made = proxy_made(proxied->proxy);

	proxied_check(proxied);
	for (int i = 0; proxy_made(proxied->proxy) < made + 2; i++) {
		assert_true(i < 4000);
		scene_run(&proxied->scene, 5);
	}
	(void)scene_recover(&proxied->scene);
}

static void
promote(const struct postgres_server *standby)
{
	assert_string_equal(postgres_server_say(standby, "SELECT pg_promote()"), "t");
}

TEST(a_store_follows_its_proxy_to_another_server_and_says_so_even_if_both_hide_their_identity)
{
	static const char hide[] = "REVOKE ALL ON FUNCTION pg_control_system FROM PUBLIC";
	struct proxied proxied;
	struct postgres_server other = {0}, *first = &proxied.scene.world.postgres;

	scene_make_postgres(&proxied.scene, NULL);
	postgres_server_start(&other, NULL);
	for (int round = 0; round < 2; round++) {
		open_at(&proxied, first->port, "postgres://gateway@");
		proxied_assert_quiet_check(&proxied);
		proxy_aim(proxied.proxy, other.port);
		proxied_check(&proxied);
		scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
		proxied_assert_at_postgres(&proxied, &other);
		assert_int_equal(proxied.changes, 1);
		assert_null(strstr(proxied.scene.world.report, "cannot use the server"));
		proxied_close(&proxied);
		assert_string_equal(postgres_server_say(first, hide), "");
		assert_string_equal(postgres_server_say(&other, hide), "");
	}
	scene_free(&proxied.scene);
	postgres_server_free(&other);
}

TEST(a_standby_is_followed_only_after_its_promotion_and_the_old_primary_never_again)
{
	struct proxied proxied;
	struct postgres_server standby = {0}, *primary = &proxied.scene.world.postgres;
	char both[64];

	scene_make_postgres(&proxied.scene, NULL);
	postgres_server_start_standby(&standby, primary);

	(void)snprintf(both, sizeof both, "postgres://gateway@127.0.0.1:%u,", standby.port);
	open_at(&proxied, primary->port, both);
	proxied_assert_quiet_check(&proxied);
	proxied_close(&proxied);

	open_at(&proxied, primary->port, "postgres://gateway@");
	proxy_aim(proxied.proxy, standby.port);
	proxied_check(&proxied);
	proxied_assert_at_postgres(&proxied, primary);
	promote(&standby);
	check_and_move(&proxied);
	proxied_assert_at_postgres(&proxied, &standby);
	scene_assert_reported(&proxied.scene, ANOTHER_SERVER);
	scene_assert_reported(&proxied.scene, STILL_WRITABLE);
	assert_int_equal(proxied.changes, 1);

	proxy_aim(proxied.proxy, primary->port);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, "a server reached at this address is on timeline 1");
	scene_assert_reported(&proxied.scene, "timeline 2: stop the old server");
	proxied_assert_at_postgres(&proxied, &standby);
	proxied_close(&proxied);
	scene_free(&proxied.scene);
	postgres_server_free(&standby);
}

TEST(a_failover_raises_no_alarm_if_the_old_primary_takes_no_writes)
{
	struct proxied proxied;
	struct postgres_server standby = {0}, *primary = &proxied.scene.world.postgres;

	scene_make_postgres(&proxied.scene, NULL);
	postgres_server_start_standby(&standby, primary);
	open_at(&proxied, primary->port, "postgres://gateway@");
	(void)postgres_server_say(primary, "ALTER SYSTEM SET default_transaction_read_only = on");
	(void)postgres_server_say(primary, "SELECT pg_reload_conf()");
	postgres_server_await(primary, "SHOW transaction_read_only", "on");
	promote(&standby);
	proxy_aim(proxied.proxy, standby.port);
	check_and_move(&proxied);
	proxied_assert_at_postgres(&proxied, &standby);
	assert_null(strstr(proxied.scene.world.report, ANOTHER_SERVER));
	assert_int_equal(proxied.changes, 0);
	proxied_close(&proxied);
	scene_free(&proxied.scene);
	postgres_server_free(&standby);
}

static void
move_between_poolers(bool stops_primary)
{
	struct proxied proxied;
	struct postgres_server standby = {0}, *primary = &proxied.scene.world.postgres;
	struct pooler poolers[2] = {0};

	scene_make_postgres(&proxied.scene, NULL);
	postgres_server_start_standby(&standby, primary);
	pooler_start(&poolers[0], primary, 2);
	pooler_start(&poolers[1], &standby, 2); /* later, it would inherit the sockets of the proxy */
	open_at(&proxied, poolers[0].port, "postgres://gateway@");
	if (stops_primary)
		postgres_server_end(primary, SIGINT);
	promote(&standby);
	proxy_aim(proxied.proxy, poolers[1].port);
	if (stops_primary) {
		pooler_free(&poolers[0]);
		proxied_check(&proxied);
		(void)scene_recover(&proxied.scene);
	} else {
		check_and_move(&proxied);
	}
	proxied_assert_at_postgres(&proxied, &standby);
	assert_int_equal(strstr(proxied.scene.world.report, STILL_WRITABLE) == NULL, stops_primary);
	assert_int_equal(proxied.changes, !stops_primary);
	proxied_close(&proxied);
	if (!stops_primary)
		pooler_free(&poolers[0]);
	pooler_free(&poolers[1]);
	scene_free(&proxied.scene);
	postgres_server_free(&standby);
}

TEST(two_primaries_behind_two_poolers_are_reported)
{
	move_between_poolers(false);
}

TEST(a_failover_between_poolers_raises_no_alarm_if_the_old_primary_is_gone)
{
	move_between_poolers(true);
}

TEST(nobody_is_told_to_stop_the_server_that_a_proxy_now_leads_to)
{
	struct proxied proxied;
	struct postgres_server standby = {0}, *primary = &proxied.scene.world.postgres;

	scene_make_postgres(&proxied.scene, NULL);
	postgres_server_start_standby(&standby, primary);
	proxied_open(&proxied, primary->port, "postgres://gateway@", "/postgres?connections=2", 1);
	promote(&standby);
	proxy_aim(proxied.proxy, standby.port);
	scene_use_all_connections(&proxied.scene);
	scene_await_report(&proxied.scene,
	                   "a server reached at this address is on timeline 1, but another server was "
	                   "promoted to timeline 2: the address now leads to the promoted server: stop the "
	                   "old server");
	proxied_close(&proxied);
	scene_free(&proxied.scene);
	postgres_server_free(&standby);
}

TEST(a_key_that_another_server_has_from_another_execution_counts_as_lost)
{
	struct server_scene scene;
	struct postgres_server *server = &scene.world.postgres;
	struct request request;
	struct claim claim;

	scene_make_postgres(&scene, NULL);
	scene_open(&scene, "&connections=1");
	request = scene_key(&scene);
	claim = scene_win(&scene, &request);
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("paid")), IDEM_RECORDED);
	assert_string_equal(
		postgres_server_say(server, "UPDATE idem.cells SET tag = decode(md5(tag), 'hex')"), "");
	postgres_server_end(server, SIGINT);
	postgres_server_start_again(server);
	scene_await_report(&scene, "the store has lost data");
	scene_free(&scene);
}

TEST(a_server_at_its_connection_limit_is_kept_and_reported_once_if_that_lasts)
{
	struct proxied proxied;
	struct postgres_server *server = &proxied.scene.world.postgres;

	scene_make_postgres(&proxied.scene, NULL);
	open_at(&proxied, server->port, "postgres://gateway@");
	assert_string_equal(postgres_server_say(server, "ALTER ROLE gateway CONNECTION LIMIT 1"), "");
	proxied_assert_quiet_check(&proxied);
	proxied_assert_quiet_check(&proxied);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, UNCHECKED);
	scene_assert_reported(&proxied.scene, "too many connections");
	proxied.scene.world.report[0] = '\0';
	proxied_assert_quiet_check(&proxied);
	proxied_begin_check(&proxied); /* it is closed during a check */
	scene_run(&proxied.scene, 0);
	proxied_close(&proxied);
	scene_free(&proxied.scene);
}

TEST(a_server_that_restarts_behind_a_pooler_is_no_other_server)
{
	struct proxied proxied;
	struct postgres_server *server = &proxied.scene.world.postgres;
	struct pooler pooler = {0};

	scene_make_postgres(&proxied.scene, NULL);
	pooler_start(&pooler, server, 2);
	open_at(&proxied, pooler.port, "postgres://gateway@");
	proxied_assert_quiet_check(&proxied);
	postgres_server_end(server, SIGINT);
	postgres_server_start_again(server);
	proxied_check(&proxied);
	(void)scene_recover(&proxied.scene);
	assert_int_equal(proxied.changes, 0);
	proxied_close(&proxied);
	pooler_free(&pooler);
	scene_free(&proxied.scene);
}
