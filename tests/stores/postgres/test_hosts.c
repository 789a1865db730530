/* Where a PostgreSQL store finds its server and its password, which of several servers it uses, and what it
 * does when the server ends idle sessions. */
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../tools/server_scene.h"

#define TIMEOUT_MS 1000

static void
begin(struct server_scene *scene)
{
	scene_make_postgres(scene, NULL);
	scene->world.timeout_ms = TIMEOUT_MS;
}

static void
put_file(const struct server_scene *scene, const char *variable, const char *name, const char *text)
{
	char path[128];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/%s", scene->world.postgres.directory, name);
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(chmod(path, 0600), 0);
	assert_int_equal(setenv(variable, path, 1), 0);
}

/* ---- where ---- */

TEST(a_service_is_looked_up_in_its_file)
{
	struct server_scene scene;
	char text[256];

	begin(&scene);
	(void)snprintf(text, sizeof text, "[shop]\nhost=%s\nport=%u\ndbname=postgres\nuser=gateway\n",
	               scene.world.postgres.directory, scene.world.postgres.port);
	put_file(&scene, "PGSERVICEFILE", "services", text);
	scene_open_uri(&scene, "postgres:///?service=shop");
	assert_int_equal(scene_claim(&scene), IDEM_EXECUTE);
	scene_close(&scene);
	scene_open_uri(&scene, "postgres:///?service=unknown");
	scene_await_report(&scene, "definition of service \"unknown\" not found");
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	assert_int_equal(unsetenv("PGSERVICEFILE"), 0);
	scene_free(&scene);
}

TEST(a_password_is_looked_up_in_its_file_and_never_told)
{
	struct server_scene scene;
	char uri[128];

	begin(&scene);
	(void)postgres_server_say(&scene.world.postgres, "ALTER ROLE gateway PASSWORD 'open sesame'");
	postgres_server_let_in(&scene.world.postgres,
	                       "local all owner trust\nhost all all 127.0.0.1/32 scram-sha-256\n");
	(void)snprintf(uri, sizeof uri, "postgres://gateway@127.0.0.1:%u/postgres",
	               scene.world.postgres.port);
	put_file(&scene, "PGPASSFILE", "passwords", "127.0.0.1:*:postgres:gateway:swordfish\n");
	scene_open_uri(&scene, uri);
	scene_await_report(&scene, "password authentication failed for user \"gateway\"");
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	assert_null(strstr(scene.world.report, "swordfish"));
	/* It is read at each attempt: nobody need be started again. */
	put_file(&scene, "PGPASSFILE", "passwords", "127.0.0.1:*:postgres:gateway:open sesame\n");
	(void)scene_recover(&scene);
	assert_int_equal(unsetenv("PGPASSFILE"), 0);
	scene_free(&scene);
}

/* ---- which ---- */

static void
open_at_both(struct server_scene *scene, const struct postgres_server *other)
{
	char uri[256];

	(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?host=%s,%s&port=%u,%u",
	               other->directory, scene->world.postgres.directory, other->port,
	               scene->world.postgres.port);
	scene_open_uri(scene, uri);
}

TEST(the_server_that_can_be_written_to_is_found_also_after_a_failover)
{
	struct server_scene scene;
	struct postgres_server standby;
	struct request request;
	struct claim claim;

	begin(&scene);
	postgres_server_start_standby(&standby, &scene.world.postgres);
	open_at_both(&scene, &standby);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(actor_complete(&scene.actor, &request, &claim, bytes_of("the answer")),
	                 IDEM_RECORDED);
	postgres_server_await(&standby, "SELECT count(*) FROM idem.cells WHERE state = 'stored'", "1");
	postgres_server_end(&scene.world.postgres, SIGQUIT);
	scene_await_report(&scene, "cannot use the server");
	assert_true(scene_claim(&scene) < 0);
	assert_string_equal(postgres_server_say(&standby, "SELECT pg_promote()"), "t");
	(void)scene_recover(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_REPLAY);
	claim_free(&claim);
	scene_close(&scene);
	postgres_server_free(&standby);
	scene_free(&scene);
}

/* The thread that logs in at the other host may be inside Kerberos, and outlives the attempt. */
TEST(a_fork_waits_for_a_slow_host_though_another_one_is_used)
{
	struct server_scene scene;
	struct postgres_server other;
	uint64_t opened_ms;
	pid_t child;

	begin(&scene);
	scene.world.timeout_ms = 200;
	postgres_server_start_standby(&other, &scene.world.postgres);
	postgres_server_signal_all(&other, SIGSTOP);
	opened_ms = scene_now_ms(&scene);
	open_at_both(&scene, &other);
	(void)scene_recover(&scene);
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
		_exit(0);
	assert_int_equal(waitpid(child, NULL, 0), child);
	assert_true(scene_now_ms(&scene) - opened_ms >= 500);
	postgres_server_signal_all(&other, SIGCONT);
	postgres_server_free(&other);
	scene_free(&scene);
}

TEST(a_standby_that_is_all_there_is_is_named)
{
	struct server_scene scene;
	struct postgres_server standby;
	char uri[256];

	begin(&scene);
	postgres_server_start_standby(&standby, &scene.world.postgres);
	(void)snprintf(uri, sizeof uri,
	               "postgres://gateway@/postgres?host=%s&port=%u&target_session_attrs=any",
	               standby.directory, standby.port);
	scene_open_uri(&scene, uri);
	scene_await_report(&scene, "the server is a standby, or read-only: name all hosts in the URI");
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	scene_close(&scene);
	postgres_server_free(&standby);
	scene_free(&scene);
}

/* ---- sessions that are ended ---- */

/* One that was idle is made anew before anybody asks, and nobody is told. */
TEST(a_server_that_ends_idle_sessions_is_no_trouble)
{
	struct server_scene scene;

	begin(&scene);
	(void)postgres_server_say(&scene.world.postgres,
	                          "ALTER ROLE gateway SET idle_session_timeout = '500ms'");
	(void)postgres_server_say(&scene.world.postgres,
	                          "ALTER ROLE gateway SET idle_in_transaction_session_timeout = '1ms'");
	scene_open(&scene, "");
	for (int i = 0; i < 5; i++) {
		(void)scene_recover(&scene);
		scene_run(&scene, 700);
	}
	(void)scene_recover(&scene);
	if (scene.world.reports > 0)
		fail_msg("it said\n%s", scene.world.report);
	scene_free(&scene);
}
