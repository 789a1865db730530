/* How many connections a PostgreSQL store makes, and when; and that the first request of one is as fast as
 * any. */
#include <time.h>

#include <libpq-fe.h>

#include "../tools/postgres_connections.h"

#define OF_THE_STORE "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'"
#define ROUNDS 5

TEST(one_connection_is_enough_while_nothing_waits_for_another)
{
	struct server_scene scene;

	scene_make_postgres(&scene, NULL);
	scene_open(&scene, "&connections=16");
	(void)scene_recover(&scene);
	for (int i = 0; i < 20; i++)
		assert_int_equal(scene_claim(&scene), IDEM_EXECUTE);
	assert_string_equal(postgres_server_say(&scene.world.postgres, OF_THE_STORE), "1");
	scene_free(&scene);
}

TEST(what_waits_has_another_connection_made_up_to_the_limit)
{
	struct server_scene scene;

	scene_make_postgres(&scene, NULL);
	scene_open(&scene, "&connections=3");
	scene_use_all_connections(&scene);
	for (int i = 0; i < 20; i++)
		assert_int_equal(scene_claim(&scene), IDEM_EXECUTE);
	assert_string_equal(postgres_server_say(&scene.world.postgres, OF_THE_STORE), "3");
	scene_free(&scene);
}

/* ---- the first request ---- */

static double
run(PGconn *conn, const char *statement)
{
	struct timespec began, ended;
	PGresult *result;

	assert_int_equal(clock_gettime(CLOCK_MONOTONIC, &began), 0);
	result = PQexec(conn, statement);
	assert_int_equal(clock_gettime(CLOCK_MONOTONIC, &ended), 0);
	assert_int_equal(PQresultStatus(result), PGRES_TUPLES_OK);
	PQclear(result);
	return (double)(ended.tv_sec - began.tv_sec) * 1e3 + (double)(ended.tv_nsec - began.tv_nsec) / 1e6;
}

/* How long a claim takes, in ms, as the first statement of a session or behind another one. */
static double
time_of_first_claim(const struct server_scene *scene, const char *before, unsigned number)
{
	char claim[1024], conninfo[256];
	double ms;
	PGconn *conn;

	(void)snprintf(conninfo, sizeof conninfo, "host=%s port=%u user=gateway dbname=postgres",
	               scene->world.postgres.directory, scene->world.postgres.port);
	(void)snprintf(
		claim, sizeof claim,
		"SELECT * FROM decode(lpad('%u', 32, '0'), 'hex') AS tag, idem.swap(ARRAY[tag], ARRAY[tag], "
		"ARRAY[NULL::bytea], ARRAY[tag], ARRAY['locked'], ARRAY[1::bigint], ARRAY[60000::bigint], "
		"ARRAY[60000::bigint], ARRAY[tag || tag], ARRAY[''::bytea], ARRAY[true], ARRAY[false], "
		"ARRAY[NULL::timestamptz], 1000)",
		number);
	conn = PQconnectdb(conninfo);
	assert_int_equal(PQstatus(conn), CONNECTION_OK);
	if (before != NULL)
		(void)run(conn, before);
	ms = run(conn, claim);
	PQfinish(conn);
	return ms;
}

TEST(who_was_greeted_need_not_wait_for_plans)
{
	struct server_scene scene;
	double cold = 1e9, warm = 1e9;

	scene_make_postgres(&scene, NULL);
	for (unsigned i = 0; i < ROUNDS; i++) {
		double ms = time_of_first_claim(&scene, NULL, 2 * i + 1);

		cold = ms < cold ? ms : cold;
		ms = time_of_first_claim(&scene, "SELECT * FROM idem.greet()", 2 * i + 2);
		warm = ms < warm ? ms : warm;
	}
	if (warm > cold / 2)
		fail_msg("%.2f ms after the greeting, and %.2f ms without", warm, cold);
	scene_free(&scene);
}

TEST(a_greeting_writes_nothing)
{
	struct server_scene scene;

	scene_make_postgres(&scene, NULL);
	(void)postgres_server_say(&scene.world.postgres, "SELECT idem.greet()");
	assert_string_equal(postgres_server_say(&scene.world.postgres,
	                                        "SELECT pg_current_xact_id_if_assigned() IS NULL AND "
	                                        "NOT EXISTS (SELECT FROM idem.cells) FROM idem.greet()"),
	                    "t");
	scene_free(&scene);
}
