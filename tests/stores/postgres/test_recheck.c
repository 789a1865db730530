/* Each minute, the PostgreSQL store checks that a new connection reaches the server that it uses. */
#include <signal.h>

#include "../servers/recheck.h"
#include "../tools/pooler.h"

static void
open_at(struct proxied *proxied, unsigned port, const char *before)
{
	proxied_open(proxied, port, before, "/postgres?connections=1", 1);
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
	assert_string_equal(postgres_server_say(&standby, "SELECT pg_promote()"), "t");
	proxied_check(&proxied);
	proxied_assert_at_postgres(&proxied, &standby);
	assert_string_equal(proxied.scene.world.report, "");
	assert_int_equal(proxied.changes, 0);

	proxy_aim(proxied.proxy, primary->port);
	proxied_check(&proxied);
	scene_assert_reported(&proxied.scene, "it is on timeline 1");
	proxied_assert_at_postgres(&proxied, &standby);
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
