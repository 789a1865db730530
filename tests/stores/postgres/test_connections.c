/* How many connections a PostgreSQL store makes, and when; and what its greeting prepares. */
#include <libpq-fe.h>

#include "../tools/postgres_connections.h"

#define OF_THE_STORE "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'"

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

static void
run(PGconn *conn, const char *statement)
{
	PGresult *result = PQexec(conn, statement);

	assert_int_equal(PQresultStatus(result), PGRES_TUPLES_OK);
	PQclear(result);
}

static void
count_parse_tree(void *count, const char *message)
{
	*(unsigned *)count += strstr(message, "parse tree:") != NULL;
}

/* Returns how many statements and expressions the server compiles for the first claim of a session. */
static unsigned
count_compiled(const struct server_scene *scene, bool greets, unsigned number)
{
	char claim[1024], conninfo[256];
	unsigned count = 0;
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
	if (greets)
		run(conn, "SELECT * FROM idem.greet()");
	(void)PQsetNoticeProcessor(conn, count_parse_tree, &count);
	run(conn, "SELECT set_config('client_min_messages', 'log', false), set_config('debug_print_parse', "
	          "'on', false)");
	run(conn, claim);
	PQfinish(conn);
	return count;
}

TEST(a_greeting_compiles_most_of_what_the_first_claim_needs)
{
	struct server_scene scene;
	unsigned cold, warm;

	scene_make_postgres(&scene, NULL);
	cold = count_compiled(&scene, false, 1);
	warm = count_compiled(&scene, true, 2);
	assert_in_range(warm, 1, cold / 2); /* the claim's own statement is always one */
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
