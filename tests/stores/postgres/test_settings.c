/* A role, a database or a server may be set to anything: what the PostgreSQL store counts on it sets itself,
 * or it says what it cannot work with. */
#include <unistd.h>

#include <libpq-fe.h>

#include "../tools/pooler.h"
#include "../tools/server_scene.h"

#define TIMEOUT_MS 10000

/* Each changes how something is read, written, found or planned; or ends, or refuses. */
static const char *const odd[] = {
	"search_path = odd, pg_catalog",
	"datestyle = 'German'",
	"intervalstyle = 'sql_standard'",
	"timezone = 'Asia/Kathmandu'",
	"standard_conforming_strings = off",
	"bytea_output = 'escape'",
	"client_encoding = 'LATIN1'",
	"client_min_messages = debug5",
	"array_nulls = off",
	"transform_null_equals = on",
	"quote_all_identifiers = on",
	"extra_float_digits = -15",
	"row_security = off",
	"enable_indexscan = off",
	"enable_bitmapscan = off",
	"plan_cache_mode = 'force_generic_plan'",
	"default_transaction_isolation = 'serializable'",
	"default_transaction_deferrable = on",
	"synchronous_commit = off",
	"plpgsql.variable_conflict = 'use_variable'",
	"plpgsql.extra_warnings = 'all'",
	"plpgsql.extra_errors = 'all'",
	"lock_timeout = '1ms'",
	"idle_in_transaction_session_timeout = '1ms'",
};

/* What is found by a name alone would be found here. */
static const char decoys[] =
	"CREATE SCHEMA odd; GRANT USAGE ON SCHEMA odd TO gateway, service;"
	"CREATE FUNCTION odd.never(text, text) RETURNS boolean LANGUAGE sql AS 'SELECT false';"
	"CREATE OPERATOR odd.= (LEFTARG = text, RIGHTARG = text, FUNCTION = odd.never);"
	"CREATE FUNCTION odd.pg_total_relation_size(regclass) RETURNS bigint LANGUAGE sql AS 'SELECT 1 / 0';"
	"CREATE FUNCTION odd.set_config(text, text, boolean) RETURNS text LANGUAGE sql AS 'SELECT NULL';"
	"CREATE FUNCTION odd.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT "
	"NULL::timestamptz'";

static void
set_for(const struct server_scene *scene, const char *role, const char *setting)
{
	const char *answer =
		postgres_server_say(&scene->world.postgres, "ALTER ROLE %s SET %s", role, setting);

	if (strcmp(answer, "") != 0)
		fail_msg("%s: %s", setting, answer);
}

static void
set(const struct server_scene *scene, const char *setting)
{
	set_for(scene, "gateway", setting);
}

static PGconn *
connect_as(const struct server_scene *scene, const char *role)
{
	char conninfo[256];
	PGconn *conn;

	(void)snprintf(conninfo, sizeof conninfo, "host=%s port=%u user=%s dbname=postgres",
	               scene->world.postgres.directory, scene->world.postgres.port, role);
	conn = PQconnectdb(conninfo);
	assert_int_equal(PQstatus(conn), CONNECTION_OK);
	return conn;
}

static void
make(struct server_scene *scene)
{
	scene_make_postgres(scene, NULL);
	scene->world.timeout_ms = TIMEOUT_MS;
}

/* Claimed, waited for, recorded, replayed. */
static void
assert_works(struct server_scene *scene)
{
	static const char answer[] = "\\ ' \" \001 \377 \\x41";
	struct request request = scene_key(scene);
	struct claim claim = scene_win(scene, &request), found;

	assert_int_equal(actor_claim(&scene->actor, &request, NULL), IDEM_IN_PROGRESS);
	assert_int_equal(actor_complete(&scene->actor, &request, &claim, bytes_of(answer)), IDEM_RECORDED);
	assert_int_equal(actor_claim(&scene->actor, &request, &found), IDEM_REPLAY);
	assert_int_equal(found.found.payload.len, strlen(answer));
	assert_memory_equal(found.found.payload.data, answer, strlen(answer));
	claim_free(&found);
}

static void
assert_service_works(struct server_scene *scene)
{
	struct request request = scene_key(scene);
	struct claim claim = scene_win(scene, &request), found;
	struct idem_claim given = {.id = request.id, .ttl_ms = TTL_MS};
	char text[IDEM_CLAIM_TEXT_LEN + 1], statement[512];
	PGconn *service = connect_as(scene, "service");
	PGresult *result;

	memcpy(given.owner, claim.owner.b, IDEM_TAG_OWNER_LEN);
	idem_claim_encode(&given, text);
	(void)snprintf(statement, sizeof statement,
	               "SELECT pg_catalog.txid_current(); " /* as if it had written */
	               "SELECT idem.finish('%s', 201, '{\"Content-Type\": \"text/plain\"}', 'paid')",
	               text);
	result = PQexec(service, statement);
	if (PQresultStatus(result) != PGRES_TUPLES_OK)
		fail_msg("%s", PQresultErrorMessage(result));
	PQclear(result);
	PQfinish(service);
	assert_int_equal(actor_claim(&scene->actor, &request, &found), IDEM_REPLAY);
	claim_free(&found);
}

TEST(whatever_a_role_is_set_to_all_works)
{
	struct server_scene scene;
	struct pooler pooler;
	char uri[96];

	make(&scene);
	assert_string_equal(postgres_server_say(&scene.world.postgres, "%s", decoys), "");
	for (size_t i = 0; i < sizeof odd / sizeof *odd; i++) {
		set(&scene, odd[i]);
		set_for(&scene, "service", odd[i]);
	}
	scene_open(&scene, "");
	assert_works(&scene);
	assert_service_works(&scene);
	scene_run(&scene, 1500); /* it sweeps */
	assert_string_equal(scene.world.report, "");
	scene_close(&scene);
	pooler_start(&pooler, &scene.world.postgres, 3);
	(void)snprintf(uri, sizeof uri, "postgres://gateway@127.0.0.1:%u/postgres", pooler.port);
	scene_open_uri(&scene, uri);
	assert_works(&scene);
	scene_free(&scene);
	pooler_free(&pooler);
}

/* Another session locks the table for longer than the role's limit. */
TEST(a_statement_may_take_as_long_as_the_store_waits)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	PGconn *other;

	make(&scene);
	set(&scene, "statement_timeout = '200ms'");
	if (atoi(postgres_server_say(&scene.world.postgres, "SHOW server_version_num")) >= 170000)
		set(&scene, "transaction_timeout = '200ms'");
	scene_open(&scene, "");
	request = scene_key(&scene);
	claim = scene_win(&scene, &request);
	other = connect_as(&scene, "owner");
	assert_int_equal(PQsendQuery(other, "BEGIN; LOCK idem.cells; SELECT pg_sleep(1); COMMIT"), 1);
	postgres_server_await(&scene.world.postgres,
	                      "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1");
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("paid")), IDEM_RECORDED);
	PQfinish(other);
	assert_string_equal(scene.world.report, "");
	scene_free(&scene);
}

/* Then nobody can tell an old primary from a newer one. */
TEST(a_server_that_does_not_tell_its_timeline_is_used)
{
	struct server_scene scene;

	make(&scene);
	assert_string_equal(postgres_server_say(&scene.world.postgres,
	                                        "REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC"),
	                    "");
	scene_open(&scene, "");
	assert_works(&scene);
	assert_string_equal(scene.world.report, "");
	scene_free(&scene);
}

TEST(a_role_that_may_only_read_is_told_of)
{
	struct server_scene scene;

	make(&scene);
	set(&scene, "default_transaction_read_only = on");
	scene_open(&scene, "");
	scene_await_report(&scene, "default_transaction_read_only is on for this role");
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	scene_free(&scene);
}
