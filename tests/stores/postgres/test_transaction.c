/* Services that record their responses in their own transactions, by SQL and in C. */
#include <libpq-fe.h>

#include <idem/postgres_transaction.h>

#include "../tools/server_scene.h"

/* A service: its connection, as the role "service". */
static PGconn *
service_connect(const struct server_scene *scene, const char *role)
{
	char port[16];
	const char *const names[] = {"host", "port", "user", "dbname", NULL};
	const char *const values[] = {scene->world.postgres.directory, port, role, "postgres", NULL};
	PGconn *conn;

	(void)snprintf(port, sizeof port, "%u", scene->world.postgres.port);
	conn = PQconnectdbParams(names, values, 0);
	assert_int_equal(PQstatus(conn), CONNECTION_OK);
	return conn;
}

/* The SQLSTATE of a statement, "" if it succeeds. */
static const char *
state_of(PGconn *conn, const char *statement)
{
	static char sqlstate[8];
	PGresult *result = PQexec(conn, statement);
	const char *field = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	(void)snprintf(sqlstate, sizeof sqlstate, "%s", field != NULL ? field : "");
	PQclear(result);
	return sqlstate;
}

static void
must(PGconn *conn, const char *statement)
{
	PGresult *result = PQexec(conn, statement);

	if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK)
		fail_msg("%s: %s", statement, PQresultErrorMessage(result));
	PQclear(result);
}

/* One key, claimed, and the service that was given its claim. */
struct stage {
	struct server_scene scene;
	struct request request;
	struct claim won;
	struct idem_claim claim;
	char text[IDEM_CLAIM_TEXT_LEN + 1];
	char finish[512]; /* the statement that finishes it */
	PGconn *service;
};

static void
claim_another(struct stage *stage)
{
	stage->request = scene_key(&stage->scene);
	assert_int_equal(actor_claim(&stage->scene.actor, &stage->request, &stage->won), IDEM_EXECUTE);
	stage->claim =
		(struct idem_claim){.id = stage->request.id, .attempt = stage->won.attempt, .ttl_ms = TTL_MS};
	memcpy(stage->claim.owner, stage->won.owner.b, IDEM_TAG_OWNER_LEN);
	idem_claim_encode(&stage->claim, stage->text);
	(void)snprintf(stage->finish, sizeof stage->finish,
	               "SELECT idem.finish('%s', 201, '{\"Content-Type\": \"text/plain\"}', 'paid')",
	               stage->text);
}

static void
stage_make(struct stage *stage)
{
	memset(stage, 0, sizeof *stage);
	scene_make_postgres(&stage->scene, NULL);
	stage->scene.world.timeout_ms = 10000;
	scene_open(&stage->scene, "");
	(void)postgres_server_say(&stage->scene.world.postgres, "CREATE TABLE charges (amount int)");
	(void)postgres_server_say(&stage->scene.world.postgres, "GRANT ALL ON charges TO service");
	stage->service = service_connect(&stage->scene, "service");
	must(stage->service, "SET idem.commit_timeout = 0");
	claim_another(stage);
}

static void
stage_free(struct stage *stage)
{
	PQfinish(stage->service);
	scene_free(&stage->scene);
}

static void
assert_charges(const struct stage *stage, const char *count)
{
	assert_string_equal(postgres_server_say(&stage->scene.world.postgres, "SELECT count(*) FROM charges"),
	                    count);
}

/* A retry is sent this record. */
static void
assert_replays_record(struct stage *stage, const void *record, size_t len)
{
	struct claim retry;

	assert_int_equal(actor_claim(&stage->scene.actor, &stage->request, &retry), IDEM_REPLAY);
	assert_int_equal(retry.found.payload.len, len);
	assert_memory_equal(retry.found.payload.data, record, len);
	claim_free(&retry);
}

/* As struct idem_response has it, in C's own codec; from malloc(3). */
static unsigned char *
encode(const struct idem_response *response, size_t *ret_len)
{
	size_t head = idem_response_head_len(response);
	unsigned char *record = malloc(head + response->body.len + 1);

	assert_non_null(record);
	assert_true(head > 0);
	idem_response_encode_head(response, record);
	if (response->body.len > 0)
		memcpy(record + head, response->body.data, response->body.len);
	*ret_len = head + response->body.len;
	return record;
}

#define FIELD(name, value)                                                                                   \
	{                                                                                                    \
		{name, sizeof name - 1},                                                                     \
		{                                                                                            \
			value, sizeof value - 1                                                              \
		}                                                                                            \
	}

static const struct idem_field plain[] = {FIELD("Content-Type", "text/plain")};
static const struct idem_response paid = {
	.status = 201, .body_kept = true, .fields = plain, .field_count = 1, .body = {"paid", 4}};

static void
assert_replays(struct stage *stage)
{
	size_t len;
	unsigned char *record = encode(&paid, &len);

	assert_replays_record(stage, record, len);
	free(record);
}

/* ---- the codec ---- */

static void
assert_encodes(const struct stage *stage, const char *sql, const struct idem_response *response)
{
	static char hex[1 << 16];
	size_t len;
	unsigned char *record = encode(response, &len);

	assert_true(2 * len < sizeof hex);
	for (size_t i = 0; i < len; i++)
		(void)snprintf(hex + 2 * i, 3, "%02x", record[i]);
	hex[2 * len] = '\0';
	assert_string_equal(postgres_server_say(&stage->scene.world.postgres,
	                                        "SELECT encode(idem.record_response(%s), 'hex')", sql),
	                    hex);
	free(record);
}

TEST(a_record_that_sql_makes_is_the_codecs_byte_for_byte)
{
	static const struct idem_field repeated[] = {FIELD("Set-Cookie", "a=1"), FIELD("X-A", ""),
	                                             FIELD("Set-Cookie", "b=2"),
	                                             FIELD("X-Name", "caf\303\251 \342\202\254\tq")};
	static const struct idem_field grouped[] = {FIELD("B", "7"), FIELD("Aa", "x"), FIELD("Aa", "y")};
	static char body[20000], value[3000];
	const struct idem_field long_one[] = {{{"X-Long", 6}, {value, sizeof value}}};
	struct stage stage;

	stage_make(&stage);
	memset(body, 'b', sizeof body);
	memset(value, 'v', sizeof value);
	assert_encodes(&stage, "201, '{\"Content-Type\": \"text/plain\"}', 'paid'", &paid);
	assert_encodes(&stage, "204, NULL, NULL", &(struct idem_response){.status = 204, .body_kept = true});
	assert_encodes(&stage, "999, '[]', ''", &(struct idem_response){.status = 999, .body_kept = true});
	assert_encodes(&stage, "200, 'null', '\\x00ff0d0a'",
	               &(struct idem_response){.status = 200, .body_kept = true, .body = {"\0\377\r\n", 4}});
	assert_encodes(&stage,
	               "200, '[[\"Set-Cookie\", \"a=1\"], [\"X-A\", \"\"], [\"Set-Cookie\", \"b=2\"], "
	               "[\"X-Name\", \"caf\\u00e9 \\u20ac\\tq\"]]', ''",
	               &(struct idem_response){
			       .status = 200, .body_kept = true, .fields = repeated, .field_count = 4});
	assert_encodes(&stage, "200, '{\"Aa\": [\"x\", \"y\"], \"B\": 7}', ''",
	               &(struct idem_response){
			       .status = 200, .body_kept = true, .fields = grouped, .field_count = 3});
	assert_encodes(&stage,
	               "200, jsonb_build_object('X-Long', repeat('v', 3000)), convert_to(repeat('b', 20000), "
	               "'UTF8')",
	               &(struct idem_response){.status = 200,
	                                       .body_kept = true,
	                                       .fields = long_one,
	                                       .field_count = 1,
	                                       .body = {body, sizeof body}});
	stage_free(&stage);
}

TEST(what_no_record_has_sql_leaves_out_too)
{
	static const char *const names[] = {
		"connection",
		"content-length",
		"date",
		"idempotent-replayed",
		"keep-alive",
		"proxy-authenticate",
		"proxy-connection",
		"proxy-authentication-info",
		"server",
		"te",
		"trailer",
		"transfer-encoding",
		"upgrade",
		"content-type",
		"set-cookie",
		"proxy-authorization",
		"Transfer-Encoding",
		"DATE",
		"www-authenticate",
		"etag",
		"Content-LengtH",
		"x-date",
		"idempotent-replays",
		"connections",
	};
	const struct idem_response bare = {.status = 200, .body_kept = true};
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		const struct idem_field field[] = {{bytes_of(names[i]), {"x", 1}}};
		const struct idem_response one = {
			.status = 200, .body_kept = true, .fields = field, .field_count = 1};
		char sql[128];

		(void)snprintf(sql, sizeof sql, "200, '{\"%s\": \"x\"}', ''", names[i]);
		assert_encodes(&stage, sql, idem_response_field_left_out(field[0].name) ? &bare : &one);
	}
	stage_free(&stage);
}

TEST(what_cannot_be_recorded_is_refused)
{
	static const char *const wrong[] = {
		"NULL, NULL, ''",
		"199, NULL, ''",
		"1000, NULL, ''",
		"200, '\"text\"', ''",
		"200, '7', ''",
		"200, '[\"A\", \"b\"]', ''",
		"200, '[[\"A\"]]', ''",
		"200, '[[\"A\", \"b\", \"c\"]]', ''",
		"200, '[[7, \"b\"]]', ''",
		"200, '[[\"A\", null]]', ''",
		"200, '[[\"A\", true]]', ''",
		"200, '{\"A\": {\"b\": 1}}', ''",
		"200, '{\"A\": [[\"b\"]]}', ''",
		"200, '{\"A\": null}', ''",
		"200, '{\"\": \"b\"}', ''",
		"200, '{\"A B\": \"c\"}', ''",
		"200, '{\"A:\": \"c\"}', ''",
		"200, '{\"caf\\u00e9\": \"c\"}', ''",
		"200, '{\"A\": \"b\\r\\nSet-Cookie: c\"}', ''",
		"200, '{\"A\": \"b\\nc\"}', ''",
		"200, '{\"A\": \"\\u007f\"}', ''",
		"200, jsonb_build_object(repeat('n', 256), 'v'), ''",
		"200, (SELECT jsonb_agg('[\"A\", \"b\"]'::jsonb) FROM generate_series(1, 65536)), ''",
	};
	char statement[512];
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		(void)snprintf(statement, sizeof statement, "SELECT idem.finish('%s', %s)", stage.text,
		               wrong[i]);
		if (strcmp(state_of(stage.service, statement), "ID005") != 0)
			fail_msg("%s: %s", wrong[i], state_of(stage.service, statement));
	}
	for (int i = 0; i < 3; i++) {
		static const char *const records[] = {"NULL", "'\\x0101'",
		                                      "'\\x0103000000c8000000000000000000'"};

		(void)snprintf(statement, sizeof statement, "SELECT idem.finish('%s', %s::bytea)", stage.text,
		               records[i]);
		assert_string_equal(state_of(stage.service, statement), "ID005");
	}
	assert_string_equal(state_of(stage.service, stage.finish), ""); /* it is its owner's still */
	stage_free(&stage);
}

/* ---- the transaction ---- */

TEST(what_is_committed_is_replayed_and_what_is_rolled_back_was_never_there)
{
	struct stage stage;

	stage_make(&stage);
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	must(stage.service, stage.finish);
	must(stage.service, "ROLLBACK");
	assert_charges(&stage, "0");
	assert_int_equal(actor_claim(&stage.scene.actor, &stage.request, NULL), IDEM_IN_PROGRESS);
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	must(stage.service, stage.finish);
	must(stage.service, "COMMIT");
	assert_charges(&stage, "1");
	assert_replays(&stage);
	stage_free(&stage);
}

TEST(its_owner_finds_it_whatever_it_wants_to_settle)
{
	static const enum idem_verb verbs[] = {IDEM_COMPLETE, IDEM_RELEASE, IDEM_GIVE_UP};
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
		claim_another(&stage);
		assert_int_equal(actor_renew(&stage.scene.actor, &stage.request, &stage.won), IDEM_RECORDED);
		must(stage.service, stage.finish); /* the claim is as it was before the renewal */
		assert_int_equal(actor_renew(&stage.scene.actor, &stage.request, &stage.won), IDEM_REPLAY);
		assert_int_equal(actor_settle(&stage.scene.actor, &stage.request, &stage.won, verbs[i],
		                              bytes_of("ours")),
		                 IDEM_REPLAY);
		assert_replays(&stage);
	}
	stage_free(&stage);
}

TEST(a_response_is_kept_for_the_ttl_with_the_label_of_its_request)
{
	struct idem_response labelled = paid;
	char label[IDEM_LABEL_PAYLOAD_MAX], hex[2 * IDEM_LABEL_PAYLOAD_MAX + 1];
	size_t len, label_len = idem_label_encode(bytes_of("POST /v1/charges"), label);
	unsigned char *record;
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < label_len; i++)
		(void)snprintf(hex + 2 * i, 3, "%02x", (unsigned char)label[i]);
	(void)postgres_server_say(&stage.scene.world.postgres, "UPDATE idem.cells SET payload = '\\x%s'",
	                          hex);
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	must(stage.service, stage.finish);
	must(stage.service, "COMMIT");
	labelled.label = bytes_of("POST /v1/charges");
	record = encode(&labelled, &len);
	assert_replays_record(&stage, record, len);
	free(record);
	assert_string_equal(
		postgres_server_say(
			&stage.scene.world.postgres,
			"SELECT r.label || ' ' || r.status || ' ' || r.headers::text || ' ' || "
			"(c.expires - c.written)::text || ' ' || c.retain_ms || ' ' || c.lease_ms || ' ' || "
			"c.attempt FROM idem.cells_readable r, idem.cells c"),
		"POST /v1/charges 201 [[\"Content-Type\", \"text/plain\"]] 00:02:00 120000 0 1");
	stage_free(&stage);
}

TEST(a_claim_is_finished_once)
{
	struct stage stage;

	stage_make(&stage);
	must(stage.service, stage.finish);
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	assert_string_equal(state_of(stage.service, stage.finish), "ID004");
	must(stage.service, "COMMIT"); /* which is a rollback */
	assert_charges(&stage, "0");
	stage_free(&stage);
}

static void
assert_lost(struct stage *stage)
{
	char confirm[256];

	(void)snprintf(confirm, sizeof confirm, "SELECT idem.confirm('%s')", stage->text);
	assert_string_equal(state_of(stage->service, stage->finish), "ID003");
	assert_string_equal(state_of(stage->service, confirm), "ID003");
}

TEST(a_claim_is_lost_when_its_key_is_taken_over_given_up_released_or_over)
{
	struct actor *actor;
	struct stage stage;

	stage_make(&stage);
	actor = &stage.scene.actor;
	assert_int_equal(actor_settle(actor, &stage.request, &stage.won, IDEM_GIVE_UP, bytes_of("")),
	                 IDEM_RECORDED);
	assert_lost(&stage);
	stage.request.policy.retry_in_doubt = true;
	assert_int_equal(actor_claim(actor, &stage.request, NULL), IDEM_EXECUTE);
	assert_lost(&stage);

	claim_another(&stage);
	assert_int_equal(actor_settle(actor, &stage.request, &stage.won, IDEM_RELEASE, bytes_of("")),
	                 IDEM_RECORDED);
	assert_lost(&stage);

	claim_another(&stage);
	assert_int_equal(actor_complete(actor, &stage.request, &stage.won, bytes_of("the gateway's")),
	                 IDEM_RECORDED);
	assert_lost(&stage);

	claim_another(&stage);
	(void)postgres_server_say(&stage.scene.world.postgres,
	                          "UPDATE idem.cells SET expires = clock_timestamp() WHERE state = 'locked'");
	assert_lost(&stage);
	stage_free(&stage);
}

TEST(a_lease_that_is_over_loses_nothing_while_nobody_takes_over)
{
	char confirm[256];
	struct stage stage;

	stage_make(&stage);
	(void)postgres_server_say(&stage.scene.world.postgres,
	                          "UPDATE idem.cells SET written = written - interval '1 hour'");
	(void)snprintf(confirm, sizeof confirm, "SELECT idem.confirm('%s')", stage.text);
	assert_int_equal(actor_claim(&stage.scene.actor, &stage.request, NULL), IDEM_IN_DOUBT);
	assert_string_equal(state_of(stage.service, confirm), "");
	must(stage.service, stage.finish);
	assert_replays(&stage);
	stage_free(&stage);
}

TEST(what_is_no_claim_is_told)
{
	static const char *const texts[] = {
		"'01'",
		"'rubbish'",
		"'00' || repeat('00', 56)",
		"'02' || repeat('00', 56)",
		"'01' || repeat('zz', 56)",
		"'01' || repeat('AA', 56)",
		"'01' || repeat('00', 57)",
	};
	char statement[256];
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		(void)snprintf(statement, sizeof statement, "SELECT idem.finish(%s, 200, NULL, '')",
		               texts[i]);
		assert_string_equal(state_of(stage.service, statement), "ID002");
	}
	stage_free(&stage);
}

struct ending {
	struct idem_timer timer;
	struct stage *stage;
	const char *statement;
};

static void
end_once_the_store_has_met_the_lock(struct idem_timer *timer)
{
	struct ending *ending = (struct ending *)timer;
	struct server_scene *scene = &ending->stage->scene;

	if (strstr(scene->world.report, "a backend must commit right after finish()") != NULL)
		must(ending->stage->service, ending->statement);
	else
		scene->actor.loop->ops->timer_start(scene->actor.loop, timer, 10);
}

/* The transaction is open when a retry finds the lease over. */
static int
taken_over_during_the_transaction(struct stage *stage, const char *end)
{
	struct ending ending = {{.fire = end_once_the_store_has_met_the_lock}, stage, end};

	scene_close(&stage->scene);
	stage->scene.world.timeout_ms = 4000;
	stage->scene.world.report[0] = '\0';
	scene_open(&stage->scene, "");
	claim_another(stage);
	stage->request.policy.retry_in_doubt = true;
	(void)postgres_server_say(&stage->scene.world.postgres,
	                          "UPDATE idem.cells SET written = written - interval '1 hour'");
	must(stage->service, "BEGIN");
	must(stage->service, stage->finish);
	ending.timer.fire(&ending.timer);
	return actor_claim(&stage->scene.actor, &stage->request, NULL);
}

TEST(who_takes_over_during_the_transaction_waits_for_its_end)
{
	struct stage stage;

	stage_make(&stage);
	assert_int_equal(taken_over_during_the_transaction(&stage, "COMMIT"), IDEM_REPLAY);
	assert_replays(&stage);
	assert_int_equal(taken_over_during_the_transaction(&stage, "ROLLBACK"), IDEM_EXECUTE);
	assert_lost(&stage);
	stage_free(&stage);
}

TEST(of_two_transactions_with_one_claim_one_is_committed)
{
	PGconn *second;
	PGresult *result;
	struct stage stage;

	stage_make(&stage);
	second = service_connect(&stage.scene, "service");
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	must(stage.service, stage.finish);
	must(second, "BEGIN; INSERT INTO charges VALUES (10)");
	assert_int_equal(PQsendQuery(second, stage.finish), 1);
	postgres_server_await(&stage.scene.world.postgres,
	                      "SELECT count(*) FROM pg_stat_activity WHERE usename = 'service' AND "
	                      "wait_event_type = 'Lock'",
	                      "1");
	must(stage.service, "COMMIT");
	result = PQgetResult(second);
	assert_string_equal(PQresultErrorField(result, PG_DIAG_SQLSTATE), "ID004");
	PQclear(result);
	assert_null(PQgetResult(second));
	must(second, "COMMIT");
	assert_charges(&stage, "1");
	PQfinish(second);
	stage_free(&stage);
}

static void
has_changed(struct idem_watch *watch)
{
	(void)watch;
}

/* What every gateway would hear next. */
static void
assert_notified(PGconn *ear, const struct idem_id *id)
{
	PGnotify *notice = NULL;
	char hex[2 * IDEM_ID_LEN + 1];

	for (size_t i = 0; i < IDEM_ID_LEN; i++)
		(void)snprintf(hex + 2 * i, 3, "%02x", id->b[i]);
	for (int i = 0; i < 1000 && notice == NULL; i++) {
		must(ear, "SELECT pg_sleep(0.001)");
		notice = PQnotifies(ear);
	}
	assert_non_null(notice);
	assert_string_equal(notice->extra, hex);
	PQfreemem(notice);
}

TEST(gateways_whose_clients_wait_are_told_by_the_commit)
{
	struct idem_watch watch = {.changed = has_changed};
	struct idem_store *store;
	PGconn *ear;
	struct stage stage;

	stage_make(&stage);
	store = stage.scene.actor.store;
	ear = service_connect(&stage.scene, "owner");
	must(ear, "LISTEN idem");
	watch.id = stage.request.id;
	assert_ok(store->ops->watch(store, &watch));
	assert_int_equal(actor_claim(&stage.scene.actor, &stage.request, NULL), IDEM_IN_PROGRESS);
	must(stage.service, "BEGIN");
	must(stage.service, stage.finish);
	must(stage.service, "COMMIT");
	assert_notified(ear, &stage.request.id);
	store->ops->unwatch(store, &watch);
	PQfinish(ear);
	stage_free(&stage);
}

static void
assert_synchronous(PGconn *conn, const char *expected)
{
	PGresult *result = PQexec(conn, "SHOW synchronous_commit");

	assert_string_equal(PQgetvalue(result, 0, 0), expected);
	PQclear(result);
}

/* Whoever is sent the response counts on it. */
TEST(the_commit_is_synchronous_whatever_the_session_says)
{
	static const char *const settings[][2] = {
		{"off", "on"}, {"local", "on"}, {"on", "on"}, {"remote_apply", "remote_apply"}};
	char statement[64];
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		(void)snprintf(statement, sizeof statement, "SET synchronous_commit = %s", settings[i][0]);
		must(stage.service, statement);
		claim_another(&stage);
		must(stage.service, "BEGIN");
		must(stage.service, stage.finish);
		assert_synchronous(stage.service, settings[i][1]);
		must(stage.service, "COMMIT");
		assert_synchronous(stage.service, settings[i][0]);
	}
	stage_free(&stage);
}

TEST(the_role_of_a_service_may_finish_and_nothing_else)
{
	static const char *const forbidden[] = {
		"SELECT * FROM idem.cells",
		"SELECT * FROM idem.cells_readable",
		"DELETE FROM idem.cells",
		"SELECT * FROM idem.current_cells",
		"DELETE FROM idem.leases",
		"SELECT idem.greet()",
		"SELECT idem.sweep(1)",
		"SELECT idem.list('', '', 1)",
		"SELECT idem.peek('{}', '{}')",
		"SELECT idem.read_claim('')",
		"SELECT idem.record_response(200, NULL, NULL)",
		"CREATE TABLE idem.mine (a int)",
	};
	PGconn *gateway;
	struct stage stage;

	stage_make(&stage);
	for (size_t i = 0; i < sizeof forbidden / sizeof *forbidden; i++)
		assert_string_equal(state_of(stage.service, forbidden[i]), "42501");
	gateway = service_connect(&stage.scene, "gateway");
	assert_string_equal(state_of(gateway, stage.finish), "42501");
	PQfinish(gateway);
	must(stage.service, stage.finish);
	stage_free(&stage);
}

/* ---- in C ---- */

static int
finish_in_c(struct stage *stage, const struct idem_response *response, char why[256])
{
	return idem_postgres_finish_in_transaction(stage->service, NULL, &stage->claim, response, why, 256);
}

TEST(a_service_in_c_records_what_it_says)
{
	static const struct idem_field fields[] = {FIELD("Content-Type", "text/plain"),
	                                           FIELD("Date", "today"), FIELD("X-Raw", "\377\200")};
	static const struct idem_field kept[] = {FIELD("Content-Type", "text/plain"),
	                                         FIELD("X-Raw", "\377\200")};
	struct idem_response response = {.status = 202,
	                                 .reason = {"202 Very well", 13},
	                                 .fields = fields,
	                                 .field_count = 3,
	                                 .label = {"not mine", 8},
	                                 .host_flags = 7,
	                                 .body = {"\0x", 2}};
	char why[256] = "before";
	unsigned char *record;
	size_t len;
	struct stage stage;

	stage_make(&stage);
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	assert_ok(finish_in_c(&stage, &response, why));
	assert_string_equal(why, "");
	assert_int_equal(actor_claim(&stage.scene.actor, &stage.request, NULL), IDEM_IN_PROGRESS);
	must(stage.service, "COMMIT");
	response = (struct idem_response){.status = 202,
	                                  .reason = {"202 Very well", 13},
	                                  .body_kept = true,
	                                  .fields = kept,
	                                  .field_count = 2,
	                                  .body = {"\0x", 2}};
	record = encode(&response, &len);
	assert_replays_record(&stage, record, len);
	free(record);
	assert_charges(&stage, "1");
	stage_free(&stage);
}

TEST(a_service_in_c_is_told_why_not)
{
	static const struct idem_field split[] = {FIELD("X", "a\r\nSet-Cookie: b")};
	const struct idem_response injects = {.status = 200, .fields = split, .field_count = 1};
	const struct idem_response early = {.status = 103};
	char why[256];
	struct stage stage;

	stage_make(&stage);
	assert_int_equal(finish_in_c(&stage, &paid, why), IDEM_E_INVALID);
	assert_non_null(strstr(why, "no transaction is open"));
	must(stage.service, "BEGIN; INSERT INTO charges VALUES (10)");
	assert_int_equal(finish_in_c(&stage, &injects, why), IDEM_E_INVALID);
	assert_int_equal(finish_in_c(&stage, &early, why), IDEM_E_INVALID);
	assert_non_null(strstr(why, "cannot be recorded"));
	assert_ok(finish_in_c(&stage, &paid, why));
	assert_int_equal(finish_in_c(&stage, &paid, why), IDEM_E_LOST);
	assert_non_null(strstr(why, "finished already"));
	assert_int_equal(finish_in_c(&stage, &paid, why), IDEM_E_INVALID); /* it has failed */
	must(stage.service, "ROLLBACK; BEGIN");
	assert_int_equal(idem_postgres_finish_in_transaction(stage.service, "no\"where", &stage.claim, &paid,
	                                                     why, sizeof why),
	                 IDEM_E_UNAVAILABLE);
	assert_non_null(strstr(why, "no\"where"));
	must(stage.service, "ROLLBACK; BEGIN");
	stage.claim.owner[0] ^= 1;
	assert_int_equal(
		idem_postgres_finish_in_transaction(stage.service, NULL, &stage.claim, &paid, NULL, 0),
		IDEM_E_LOST);
	must(stage.service, "ROLLBACK");
	assert_charges(&stage, "0");
	stage_free(&stage);
}
