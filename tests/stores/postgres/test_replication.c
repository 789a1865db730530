/*
 * A commit that waits for a standby is visible to others once somebody has ended its wait: an operator, or
 * the store itself when it lets a statement go.  Until a standby has it, nobody may be told of it: a failover
 * would take it back.  The standby of these tests never comes.
 */
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../tools/pooler.h"
#include "../tools/server_scene.h"

#define TIMEOUT_MS 400

static void
await_standby(const struct server_scene *scene, const char *name)
{
	const struct postgres_server *server = &scene->world.postgres;

	(void)postgres_server_say(server, "ALTER SYSTEM SET synchronous_standby_names = '%s'", name);
	(void)postgres_server_say(server, "SELECT pg_reload_conf()");
	postgres_server_await(server, "SHOW synchronous_standby_names", name);
}

/* With connections that were made since: others may not have heard of it yet. */
static void
lose_standby(struct server_scene *scene)
{
	await_standby(scene, "ghost");
	scene_close(scene);
	scene_open(scene, "");
}

static void
begin(struct server_scene *scene)
{
	scene_make_postgres(scene, NULL);
	scene->world.timeout_ms = TIMEOUT_MS;
	scene_open(scene, "");
	(void)scene_recover(scene);
}

static void
end(struct server_scene *scene)
{
	await_standby(scene, "");
	scene_free(scene);
}

static void
assert_unknown(int verdict)
{
	if (verdict != IDEM_E_INDOUBT && verdict != IDEM_E_UNAVAILABLE)
		fail_msg("it was told %d", verdict);
}

/* As a guard does it: what is in doubt is asked again, until there is an answer. */
static int
claim_until_told(struct server_scene *scene, const struct request *request, struct claim *claim)
{
	int verdict = IDEM_E_UNAVAILABLE;

	for (int i = 0; i < 100 && verdict < 0; i++) {
		scene_run(scene, 50);
		verdict = actor_claim_again(&scene->actor, request, claim);
	}
	return verdict;
}

static int
rows(const struct server_scene *scene, const char *state)
{
	return atoi(postgres_server_say(&scene->world.postgres,
	                                "SELECT count(*) FROM idem.cells WHERE state = '%s'", state));
}

/* The statement is let go of when the next connection is made: then its row is there for all. */
static void
await_row(struct server_scene *scene, const char *state, int before)
{
	for (int i = 0; i < 200 && rows(scene, state) == before; i++)
		scene_run(scene, 50);
	assert_int_equal(rows(scene, state), before + 1);
}

TEST(a_claim_that_waits_for_a_standby_is_not_won)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	int before, verdict;

	begin(&scene);
	request = scene_key(&scene);
	before = rows(&scene, "locked");
	lose_standby(&scene);
	while ((verdict = actor_claim(&scene.actor, &request, &claim)) == IDEM_E_UNAVAILABLE)
		; /* it is not connected yet */
	assert_int_equal(verdict, IDEM_E_INDOUBT);
	await_row(&scene, "locked", before);
	for (int i = 0; i < 4; i++) {
		assert_unknown(actor_claim_again(&scene.actor, &request, &claim));
		scene_run(&scene, 300);
	}
	await_standby(&scene, "");
	assert_int_equal(claim_until_told(&scene, &request, &claim), IDEM_EXECUTE);
	end(&scene);
}

TEST(a_response_that_waits_for_a_standby_is_not_replayed)
{
	struct server_scene scene;
	struct request request;
	struct claim claim, found;
	int verdict;

	begin(&scene);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	lose_standby(&scene);
	while ((verdict = actor_complete(&scene.actor, &request, &claim, bytes_of("paid"))) ==
	       IDEM_E_UNAVAILABLE)
		;
	assert_int_equal(verdict, IDEM_E_INDOUBT);
	await_row(&scene, "stored", 0);
	for (int i = 0; i < 4; i++) {
		assert_unknown(actor_claim(&scene.actor, &request, &found));
		scene_run(&scene, 300);
	}
	await_standby(&scene, "");
	assert_int_equal(claim_until_told(&scene, &request, &found), IDEM_REPLAY);
	claim_free(&found);
	end(&scene);
}

static void
finish_and_cancel(const struct server_scene *scene, const char *claim)
{
	const struct postgres_server *server = &scene->world.postgres;
	pid_t child = fork();

	assert_true(child >= 0);
	if (child == 0) {
		(void)postgres_server_say(server, "SELECT idem.finish('%s', 201, NULL, 'paid')", claim);
		_exit(0);
	}
	while (waitpid(child, NULL, WNOHANG) == 0)
		(void)postgres_server_say(server, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE "
		                                  "usename = 'owner' AND wait_event = 'SyncRep'");
}

/* Sends single steps to the function for batches. */
static const char swap_one_as_batch[] =
	"DROP FUNCTION idem.swap_one; "
	"CREATE FUNCTION idem.swap_one(bytea, bytea, bytea, bytea, text, bigint, bigint, bigint, "
	"bytea, bytea, boolean, timestamptz, integer) RETURNS idem.swapped_one LANGUAGE sql AS "
	"'SELECT *, true FROM idem.swap_many(ARRAY[$1], ARRAY[$2], ARRAY[$3], ARRAY[$4], "
	"ARRAY[$5], ARRAY[$6], ARRAY[$7], ARRAY[$8], ARRAY[$9], ARRAY[$10], ARRAY[$11], "
	"ARRAY[$12], NULL, NULL, $13)'";

/* The service itself is told nothing, and its transaction can be seen by all when it is cancelled. */
static void
assert_record_waits_for_standby(bool has_swap_one)
{
	struct idem_claim given = {.ttl_ms = TTL_MS};
	char text[IDEM_CLAIM_TEXT_LEN + 1];
	struct server_scene scene;
	struct request request;
	struct claim claim, found;

	begin(&scene);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	if (!has_swap_one)
		assert_string_equal(postgres_server_say(&scene.world.postgres, "%s", swap_one_as_batch), "");
	lose_standby(&scene);
	given.id = request.id;
	memcpy(given.owner, claim.owner.b, IDEM_TAG_OWNER_LEN);
	idem_claim_encode(&given, text);
	finish_and_cancel(&scene, text);
	assert_int_equal(rows(&scene, "stored"), 1);
	for (int i = 0; i < 4; i++) {
		assert_unknown(actor_complete(&scene.actor, &request, &claim, bytes_of("ours")));
		assert_unknown(actor_claim(&scene.actor, &request, &found));
		scene_run(&scene, 300);
	}
	await_standby(&scene, "");
	assert_int_equal(claim_until_told(&scene, &request, &found), IDEM_REPLAY);
	claim_free(&found);
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("ours")), IDEM_REPLAY);
	end(&scene);
}

TEST(a_response_that_a_service_recorded_is_not_told_before_a_standby_has_it)
{
	assert_record_waits_for_standby(true);
}

TEST(the_fast_path_for_batches_waits_for_the_standby_too)
{
	assert_record_waits_for_standby(false);
}

static void
done(struct idem_io *io)
{
	(void)io;
}

/* Sends claims with riders in one batch, and returns the status of the last. */
static int
offer_claims(struct server_scene *scene, const struct request *request, size_t count)
{
	struct idem_store *store = scene->actor.store;
	struct idem_offer offers[2] = {0};

	for (size_t i = 0; i < count; i++) {
		struct idem_io *io = &offers[i].io;

		offers[i] = actor_make_offer(request, i);
		io->done = done;
		idem_offer_rider(&offers[i], &offers[i].rider);
		if (store->ops->cas(store, io) == IDEM_PENDING)
			io->status = IDEM_PENDING;
	}
	for (size_t i = 0; i < count; i++) {
		do
			scene_run(scene, 10);
		while (offers[i].io.status == IDEM_PENDING);
		store->ops->release(store, &offers[i].io);
	}
	return offers[count - 1].io.status;
}

TEST(a_claim_with_a_rider_reads_no_response_without_the_standby)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	int status;

	begin(&scene);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	(void)actor_complete(&scene.actor, &request, &claim, bytes_of("paid"));
	for (size_t count = 1; count <= 2; count++) {
		lose_standby(&scene);
		while ((status = offer_claims(&scene, &request, count)) == IDEM_E_UNAVAILABLE)
			; /* it is not connected yet */
		assert_int_equal(status, IDEM_E_INDOUBT);
	}
	end(&scene);
}

static void
ask(struct server_scene *scene, struct idem_io *io)
{
	struct request request = scene_key(scene);

	*io = (struct idem_io){.done = done, .status = IDEM_PENDING, .id = request.id};
	io->write = (struct idem_cell){.tag = actor_tag(),
	                               .state = IDEM_LOCKED,
	                               .attempt = 1,
	                               .lease_ms = 1000,
	                               .retain_ms = 60000,
	                               .fingerprint = request.fingerprint};
	assert_int_equal(scene->actor.store->ops->cas(scene->actor.store, io), IDEM_PENDING);
}

/* Of a claim, as soon as it waits for the standby. */
static void
assert_end_of_wait_is_no_success(struct server_scene *scene)
{
	struct idem_io io;
	int ended = 0;

	ask(scene, &io);
	for (int i = 0; i < 1000 && io.status == IDEM_PENDING; i++) {
		scene_run(scene, 1);
		ended += atoi(postgres_server_say(
			&scene->world.postgres, "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity "
						"WHERE wait_event = 'SyncRep'"));
	}
	assert_true(ended > 0);
	assert_int_equal(io.status, IDEM_E_INDOUBT);
	assert_false(io.applied);
	scene->actor.store->ops->release(scene->actor.store, &io);
	scene_await_report(scene, "canceling wait for synchronous replication");
}

TEST(a_wait_that_an_operator_ends_is_no_success)
{
	struct server_scene scene;

	begin(&scene);
	scene.world.timeout_ms = 20000; /* the operator comes before the store itself lets go */
	lose_standby(&scene);
	assert_end_of_wait_is_no_success(&scene);
	end(&scene);
}

/* The warning is all that tells of it. */
TEST(a_role_that_hears_no_warnings_is_told_of_that_too)
{
	struct server_scene scene;
	struct pooler pooler;
	char uri[96];

	begin(&scene);
	scene.world.timeout_ms = 20000;
	(void)postgres_server_say(&scene.world.postgres,
	                          "ALTER ROLE gateway SET client_min_messages = error");
	lose_standby(&scene);
	assert_end_of_wait_is_no_success(&scene);
	scene_close(&scene);
	scene.world.report[0] = '\0';
	pooler_start(&pooler, &scene.world.postgres, 3);
	(void)snprintf(uri, sizeof uri, "postgres://gateway@127.0.0.1:%u/postgres", pooler.port);
	scene_open_uri(&scene, uri);
	assert_end_of_wait_is_no_success(&scene);
	end(&scene);
	pooler_free(&pooler);
}

TEST(a_role_whose_commits_wait_for_nothing_waits_for_the_standby)
{
	static const char *const settings[] = {"off", "local"};
	struct server_scene scene;
	struct request request;
	int verdict;

	begin(&scene);
	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		(void)postgres_server_say(&scene.world.postgres,
		                          "ALTER ROLE gateway SET synchronous_commit = %s", settings[i]);
		lose_standby(&scene);
		request = scene_key(&scene);
		while ((verdict = actor_claim(&scene.actor, &request, NULL)) == IDEM_E_UNAVAILABLE)
			;
		assert_int_equal(verdict, IDEM_E_INDOUBT);
		await_standby(&scene, "");
	}
	end(&scene);
}
