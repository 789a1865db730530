/* The PostgreSQL store over TLS: whom it trusts, and who it is. */
#include <sys/stat.h>
#include <unistd.h>

#include "../servers/cases.h"
#include "../tools/certificates.h"

#define TIMEOUT_MS 2000

static char crt[96], key[96], ca[96];

/* A server with that certificate; who comes from 127.0.0.1 needs TLS, and what else is said there. */
static void
begin(struct server_scene *scene, const char *certificate, const char *clients)
{
	static char settings[3][128];
	static const char *const more[] = {"ssl=on", settings[0], settings[1], settings[2], NULL};
	char lines[128];

	(void)snprintf(crt, sizeof crt, "%s/%s.crt", certificates_directory, certificate);
	(void)snprintf(key, sizeof key, "%s/%s.key", certificates_directory, certificate);
	(void)snprintf(ca, sizeof ca, "%s/ca.crt", certificates_directory);
	assert_int_equal(chmod(certificates_directory, 0755), 0);
	assert_int_equal(chmod(key, 0600), 0);
	postgres_give_directory(key);
	(void)snprintf(settings[0], sizeof settings[0], "ssl_cert_file=%s", crt);
	(void)snprintf(settings[1], sizeof settings[1], "ssl_key_file=%s", key);
	(void)snprintf(settings[2], sizeof settings[2], "ssl_ca_file=%s", ca);
	scene_make_postgres(scene, more);
	scene->world.timeout_ms = TIMEOUT_MS;
	(void)snprintf(lines, sizeof lines, "local all owner trust\nhostssl all all 127.0.0.1/32 %s\n",
	               clients);
	postgres_server_let_in(&scene->world.postgres, lines);
}

static void
open_at(struct server_scene *scene, const char *host, const char *options)
{
	char uri[512];

	(void)snprintf(uri, sizeof uri, "postgres://gateway@%s:%u/postgres%s", host,
	               scene->world.postgres.port, certificates_with_files(options));
	scene_open_uri(scene, uri);
}

void
tls_begin(struct server_scene *scene, const char *options)
{
	begin(scene, "server", "trust");
	open_at(scene, "127.0.0.1", options);
}

static void
assert_works(struct server_scene *scene, const char *host, const char *options)
{
	open_at(scene, host, options);
	assert_int_equal(scene_claim(scene), IDEM_EXECUTE);
	assert_string_equal(
		postgres_server_say(&scene->world.postgres,
	                            "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) "
	                            "WHERE usename = 'gateway'"),
		"t");
	scene_close(scene);
}

static void
assert_refused(struct server_scene *scene, const char *host, const char *options, const char *why)
{
	scene->world.report[0] = '\0';
	open_at(scene, host, options);
	scene_await_report(scene, why);
	assert_int_equal(scene_claim(scene), IDEM_E_UNAVAILABLE);
	assert_non_null(strstr(scene->world.report, "cannot use the server"));
	assert_non_null(strstr(scene->world.report, host));
	scene_close(scene);
}

/* ---- whom it trusts ---- */

TEST(a_server_of_the_right_name_and_authority_is_trusted)
{
	struct server_scene scene;

	begin(&scene, "server", "trust");
	assert_works(&scene, "127.0.0.1", "?sslmode=verify-full&sslrootcert=FILES/ca.crt");
	assert_works(&scene, "localhost", "?sslmode=verify-full&sslrootcert=FILES/ca.crt");
	assert_works(&scene, "127.0.0.1", "?sslmode=require");
	scene_free(&scene);
}

TEST(a_server_of_another_authority_is_not)
{
	struct server_scene scene;

	begin(&scene, "server", "trust");
	assert_refused(&scene, "127.0.0.1", "?sslmode=verify-full&sslrootcert=FILES/stranger.crt",
	               "certificate verify failed: set sslrootcert in the URI");
	assert_refused(&scene, "127.0.0.1", "?sslmode=verify-ca&sslrootcert=FILES/stranger.crt",
	               "certificate verify failed");
	assert_refused(&scene, "127.0.0.1", "?sslmode=require&sslrootcert=FILES/stranger.crt",
	               "certificate verify failed");
	scene_free(&scene);
}

TEST(a_server_of_another_name_is_not)
{
	struct server_scene scene;

	begin(&scene, "elsewhere", "trust");
	assert_refused(&scene, "localhost", "?sslmode=verify-full&sslrootcert=FILES/ca.crt",
	               "does not match host name \"localhost\"");
	assert_refused(&scene, "127.0.0.1", "?sslmode=verify-full&sslrootcert=FILES/ca.crt",
	               "does not match host name \"127.0.0.1\"");
	assert_works(&scene, "localhost", "?sslmode=verify-ca&sslrootcert=FILES/ca.crt");
	scene_free(&scene);
}

TEST(a_server_that_wants_tls_lets_nobody_in_without)
{
	struct server_scene scene;

	begin(&scene, "server", "trust");
	assert_refused(&scene, "127.0.0.1", "?sslmode=disable", "no encryption");
	scene_free(&scene);
}

/* ---- who it is ---- */

TEST(a_server_that_wants_to_know_its_clients_is_shown_a_certificate)
{
	struct server_scene scene;

	begin(&scene, "server", "cert");
	assert_works(&scene, "127.0.0.1",
	             "?sslmode=verify-full&sslrootcert=FILES/ca.crt&sslcert=FILES/gateway.crt&"
	             "sslkey=FILES/gateway.key");
	assert_refused(&scene, "127.0.0.1", "?sslmode=verify-full&sslrootcert=FILES/ca.crt&sslcert=&sslkey=",
	               "client certificate");
	assert_refused(&scene, "127.0.0.1",
	               "?sslmode=verify-full&sslrootcert=FILES/ca.crt&sslcert=FILES/client.crt&"
	               "sslkey=FILES/client.key",
	               "certificate authentication failed for user \"gateway\"");
	assert_refused(&scene, "127.0.0.1",
	               "?sslmode=verify-full&sslrootcert=FILES/ca.crt&sslcert=FILES/intruder.crt&"
	               "sslkey=FILES/intruder.key",
	               "unknown ca");
	scene_free(&scene);
}

TEST(a_relative_path_of_a_certificate_outlasts_a_change_of_the_working_directory)
{
	struct server_scene scene;

	begin(&scene, "server", "trust");
	assert_int_equal(chdir(certificates_directory), 0);
	open_at(&scene, "127.0.0.1", "?sslmode=verify-ca&sslrootcert=ca.crt");
	assert_int_equal(chdir("/"), 0); /* it connects when the loop runs */
	assert_int_equal(scene_claim(&scene), IDEM_EXECUTE);
	scene_free(&scene);
}
