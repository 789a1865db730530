/* The Redis store over TLS: whom it trusts, who it is, and connections that break at any byte. */
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../servers/cases.h"
#include "../tools/certificates.h"
#include "../tools/hasty_loop.h"
#include "../tools/proxy.h"

#define TIMEOUT_MS 1000
#define TIMES 250
#define PATIENCE_MS 10000

/* ---- the scene ---- */

/* A server with that certificate; clients: "yes" if they need one too. */
static void
begin(struct server_scene *scene, const char *certificate, const char *clients)
{
	static char crt[96], key[96], ca[96];
	const char *const more[] = {
		"--tls-cert-file", crt, "--tls-key-file", key, "--tls-ca-cert-file", ca, "--tls-auth-clients",
		clients,           NULL};

	(void)snprintf(crt, sizeof crt, "%s/%s.crt", certificates_directory, certificate);
	(void)snprintf(key, sizeof key, "%s/%s.key", certificates_directory, certificate);
	(void)snprintf(ca, sizeof ca, "%s/ca.crt", certificates_directory);
	scene_make_redis(scene, more);
	scene->world.timeout_ms = TIMEOUT_MS;
}

static void
open_at(struct server_scene *scene, const char *host, unsigned port, const char *options)
{
	char uri[512];

	(void)snprintf(uri, sizeof uri, "rediss://%s:%u%s", host, port, certificates_with_files(options));
	scene_open_uri(scene, uri);
}

void
tls_begin(struct server_scene *scene, const char *options)
{
	begin(scene, "server", "no");
	open_at(scene, "127.0.0.1", scene->world.redis.port, options);
}

static void
assert_works(struct server_scene *scene, const char *host, const char *options)
{
	open_at(scene, host, scene->world.redis.port, options);
	assert_int_equal(scene_claim(scene), IDEM_EXECUTE);
	scene_close(scene);
}

static void
assert_refused(struct server_scene *scene, const char *host, const char *options, const char *why)
{
	scene->world.report[0] = '\0';
	open_at(scene, host, scene->world.redis.port, options);
	assert_int_equal(scene_claim(scene), IDEM_E_UNAVAILABLE);
	if (strstr(scene->world.report, why) == NULL || strstr(scene->world.report, host) == NULL)
		fail_msg("it said\n%s, and not of %s: %s", scene->world.report, host, why);
	scene_close(scene);
}

/* ---- whom it trusts ---- */

TEST(a_server_of_the_right_name_and_authority_is_trusted)
{
	struct server_scene scene;

	begin(&scene, "server", "no");
	assert_works(&scene, "127.0.0.1", "?ca=FILES/ca.crt");
	assert_works(&scene, "localhost", "?ca=FILES/ca.crt");
	scene_free(&scene);
}

TEST(a_server_of_another_authority_is_not)
{
	struct server_scene scene;

	begin(&scene, "server", "no");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/stranger.crt",
	               "its certificate is not to be trusted: self-signed certificate");
	assert_refused(&scene, "127.0.0.1", "", "its certificate is not to be trusted");
	scene_free(&scene);
}

TEST(a_server_of_another_name_is_not)
{
	struct server_scene scene;

	begin(&scene, "elsewhere", "no");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/ca.crt",
	               "its certificate is not to be trusted: IP address mismatch");
	assert_refused(&scene, "localhost", "?ca=FILES/ca.crt",
	               "its certificate is not to be trusted: hostname mismatch");
	scene_free(&scene);
}

TEST(the_uri_can_say_which_name_to_expect_or_that_none_is)
{
	struct server_scene scene;

	begin(&scene, "elsewhere", "no");
	assert_works(&scene, "127.0.0.1", "?ca=FILES/ca.crt&server_name=elsewhere.example");
	assert_works(&scene, "localhost", "?ca=FILES/ca.crt&server_name=127.0.0.2");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/ca.crt&server_name=other.example",
	               "hostname mismatch");
	assert_works(&scene, "127.0.0.1", "?ca=FILES/ca.crt&verify=ca");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/stranger.crt&verify=ca", "not to be trusted");
	assert_works(&scene, "127.0.0.1", "?verify=none");
	scene_free(&scene);
}

/* The certificate has the name localhost and the address 127.0.0.1. */
TEST(a_node_that_is_announced_by_address_may_have_the_name_of_the_uri)
{
	char crt[96], key[96], ca[96], bus[8], uri[256];
	const char *const more[] = {"--tls-cert-file",
	                            crt,
	                            "--tls-key-file",
	                            key,
	                            "--tls-ca-cert-file",
	                            ca,
	                            "--tls-auth-clients",
	                            "no",
	                            "--cluster-enabled",
	                            "yes",
	                            "--tls-cluster",
	                            "yes",
	                            "--cluster-port",
	                            bus,
	                            "--cluster-announce-ip",
	                            "127.0.0.2",
	                            "--bind",
	                            "127.0.0.1",
	                            "127.0.0.2",
	                            NULL};
	struct server_scene scene;

	(void)snprintf(crt, sizeof crt, "%s/server.crt", certificates_directory);
	(void)snprintf(key, sizeof key, "%s/server.key", certificates_directory);
	(void)snprintf(ca, sizeof ca, "%s/ca.crt", certificates_directory);
	(void)snprintf(bus, sizeof bus, "%u", free_port());
	scene_make_redis(&scene, more);
	scene.world.timeout_ms = 10 * TIMEOUT_MS;
	assert_string_equal(redis_server_say(&scene.world.redis, "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");
	redis_server_await(&scene.world.redis, "CLUSTER INFO", "cluster_state:ok");
	(void)snprintf(uri, sizeof uri, "rediss+cluster://localhost:%u?ca=%s", scene.world.redis.port, ca);
	scene_open_uri(&scene, uri);
	assert_int_equal(scene_claim(&scene), IDEM_EXECUTE);
	scene_close(&scene);
	(void)snprintf(uri, sizeof uri, "rediss+cluster://127.0.0.1:%u?ca=%s", scene.world.redis.port, ca);
	scene_open_uri(&scene, uri);
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	scene_assert_reported(&scene, "IP address mismatch");
	scene_free(&scene);
}

TEST(plain_text_and_tls_do_not_go_together)
{
	struct server_scene scene, plain;
	char uri[64];

	begin(&scene, "server", "no");
	(void)snprintf(uri, sizeof uri, "redis://127.0.0.1:%u", scene.world.redis.port);
	scene_open_uri(&scene, uri);
	assert_int_equal(scene_claim(&scene), IDEM_E_UNAVAILABLE);
	assert_non_null(strstr(scene.world.report, "cannot use the server 127.0.0.1:"));
	scene_free(&scene);
	scene_make_redis(&plain, NULL);
	plain.world.timeout_ms = TIMEOUT_MS;
	assert_refused(&plain, "127.0.0.1", "?ca=FILES/ca.crt", "TLS");
	scene_free(&plain);
}

/* ---- who it is ---- */

TEST(a_server_that_wants_to_know_its_clients_is_shown_a_certificate)
{
	struct server_scene scene;

	begin(&scene, "server", "yes");
	assert_works(&scene, "127.0.0.1", "?ca=FILES/ca.crt&cert=FILES/client.crt&key=FILES/client.key");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/ca.crt", "TLS: ");
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/ca.crt&cert=FILES/intruder.crt&key=FILES/intruder.key",
	               "TLS: ");
	scene_free(&scene);
}

static void
assert_unusable(const char *options, const char *why)
{
	char uri[512], text[512];
	const struct idem_redis_options check = {.uri = uri};

	(void)snprintf(uri, sizeof uri, "rediss://h%s", certificates_with_files(options));
	assert_int_equal(idem_redis_check(&check, text, sizeof text), IDEM_E_INVALID);
	if (strstr(text, why) == NULL || strstr(text, certificates_directory) == NULL)
		fail_msg("it said\n%s, and not %s", text, why);
}

/* A key with a passphrase would have to be asked for on the terminal. */
TEST(files_that_cannot_be_used_are_named_and_nobody_is_asked)
{
	int in = dup(STDIN_FILENO), ends[2];

	assert_unusable("?ca=FILES/client.key", "cannot use the certificates in ca=");
	assert_unusable("?cert=FILES/client.key&key=FILES/client.key", "cannot use the certificate in cert=");
	assert_unusable("?cert=FILES/client.crt&key=FILES/client.crt", "cannot use the private key in key=");
	assert_unusable("?cert=FILES/client.crt&key=FILES/server.key", "cannot use the private key in key=");
	assert_int_equal(pipe(ends), 0);
	assert_int_equal(write(ends[1], "swordfish\n", 10), 10);
	assert_int_equal(dup2(ends[0], STDIN_FILENO), STDIN_FILENO);
	(void)setsid(); /* no terminal: OpenSSL would read the standard input */
	assert_unusable("?cert=FILES/client.crt&key=FILES/locked.key", "cannot use the private key in key=");
	assert_int_equal(dup2(in, STDIN_FILENO), STDIN_FILENO);
	(void)close(in);
	(void)close(ends[0]);
	(void)close(ends[1]);
}

/* ---- what breaks ---- */

TEST(a_server_that_stops_in_the_handshake_holds_nobody_for_long)
{
	struct server_scene scene;
	uint64_t began_ms;

	begin(&scene, "server", "no");
	redis_server_signal(&scene.world.redis, SIGSTOP);
	began_ms = scene_now_ms(&scene);
	assert_refused(&scene, "127.0.0.1", "?ca=FILES/ca.crt&connect_timeout=1", "no TLS in time");
	assert_true(scene_now_ms(&scene) - began_ms < 1000 + 2 * TIMEOUT_MS);
	redis_server_signal(&scene.world.redis, SIGCONT);
	assert_works(&scene, "127.0.0.1", "?ca=FILES/ca.crt");
	scene_free(&scene);
}

/* ---- cut ---- */

static int
claim_until_answered(struct server_scene *scene, const struct request *request)
{
	struct claim claim = {.fresh = actor_tag()};
	int verdict = actor_claim_again(&scene->actor, request, &claim);

	for (int i = 0; verdict < 0; i++) {
		if (verdict != IDEM_E_UNAVAILABLE)
			assert_int_equal(verdict, IDEM_E_INDOUBT);
		assert_true(i < 10000); /* ms: no connection is made while others have the processor */
		scene_run(scene, 1);
		verdict = actor_claim_again(&scene->actor, request, &claim);
	}
	return verdict;
}

TEST(a_handshake_that_was_cut_off_is_begun_anew)
{
	/* The handshake is shorter; what follows it are the same bytes as without TLS. */
	static const unsigned every_byte_of[] = {500, 1200}, step = 61;
	struct server_scene scene;
	struct hasty_loop hasty;
	struct idem_loop *loop;
	struct proxy *proxy;

	begin(&scene, "server", "no");
	loop = scene.actor.loop;
	hasty_loop_init(&hasty, loop, TIMES);
	/* Otherwise the store takes a stall of 8 ms for a freeze, and begins its handshake again. */
	hasty.max_step_ms = 100;
	scene.world.timeout_ms = TIMEOUT_MS * TIMES;
	proxy = proxy_make(loop, NULL, NULL, scene.world.redis.port);
	for (int way = PROXY_TO_SERVER; way <= PROXY_TO_CLIENT; way++) {
		uint64_t after = 0;
		bool cut = true;

		while (cut) {
			struct request request = scene_key(&scene);

			scene.actor.loop = &hasty.base;
			open_at(&scene, "127.0.0.1", proxy_port(proxy), "?ca=FILES/ca.crt&connections=1");
			scene.actor.loop = loop;
			proxy_cut(proxy, (enum proxy_way)way, after);
			assert_int_equal(claim_until_answered(&scene, &request), IDEM_EXECUTE);
			cut = proxy_has_cut(proxy);
			proxy_spare(proxy);
			assert_int_equal(claim_until_answered(&scene, &request), IDEM_IN_PROGRESS);
			scene_close(&scene);
			after += after < every_byte_of[way] ? short_or_full(37, 1) : step;
		}
		assert_true(after > 800);
	}
	proxy_free(proxy);
	scene_free(&scene);
}
