/* A server stops answering in the middle of a login, and then the time runs out or the process exits. */
#define _GNU_SOURCE /* RTLD_NEXT */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <idem/idem.h>
#include <openssl/rand.h>

#include "../tools/server_scene.h"

#define PATIENCE_MS 20000

/* The kernel accepts its connections, and nobody answers.  A *port of 0 is replaced by a free one. */
static int
listen_silently(const char *host, unsigned *port)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)*port)};
	socklen_t len = sizeof address;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(inet_pton(AF_INET, host, &address.sin_addr), 1);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(listen(fd, 16), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
	*port = ntohs(address.sin_port);
	return fd;
}

static bool
is_readable(int fd, int within_ms)
{
	return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, within_ms) == 1;
}

/* ---- exit ---- */

static int server_side = -1;

/* Runs after OpenSSL's exit handler.  A login that went on would need random bytes for its answer. */
static void
ask_for_password(void)
{
	static const char request[] = "R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0";

	if (write(server_side, request, sizeof request) != sizeof request || is_readable(server_side, 500))
		_exit(3);
}

static void
exit_during_login(void)
{
	static struct idem_loop *loop;
	static struct idem_store *store;
	char uri[128], why[256], greeting[512];
	unsigned port = 0;
	int listener = listen_silently("127.0.0.1", &port);

	(void)snprintf(uri, sizeof uri,
	               "postgres://a:b@127.0.0.1:%u/c?sslmode=disable&gssencmode=disable&connect_timeout=30",
	               port);
	assert_int_equal(atexit(ask_for_password), 0);
	assert_ok(idem_poll_loop_new(&loop));
	assert_ok(idem_postgres_open(&(struct idem_postgres_options){.loop = loop, .uri = uri}, &store, why,
	                             sizeof why));
	assert_int_equal(RAND_status(), 1); /* as after an earlier login */
	for (int ms = 0; ms < PATIENCE_MS && !is_readable(listener, 0); ms += 10)
		(void)(idem_poll_loop_run(loop, NULL, 10) == IDEM_OK);
	assert_true(is_readable(listener, 0));
	server_side = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
	assert_true(read(server_side, greeting, sizeof greeting) > 0);
	idem_store_close(store);
	exit(0);
}

/* This is the first case, because its exit handler must be registered before OpenSSL's. */
TEST(a_login_does_not_go_on_while_the_process_exits)
{
	pid_t child;
	int status;

	assert_int_equal(fflush(NULL), 0);
	child = fork();
	assert_int_not_equal(child, -1);
	if (child == 0)
		exit_during_login();
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

/* ---- connect_timeout ---- */

/* libpq and the store call this one.  glibc can free a list that is joined from two. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
	int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
	int rc;

	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (name == NULL || strcmp(name, "two.invalid") != 0 || (hints->ai_flags & AI_NUMERICHOST))
		return real(name, service, hints, found);
	rc = real("127.0.0.2", service, hints, found);
	return rc != 0 ? rc : real("127.0.0.1", service, hints, &(*found)->ai_next);
}

static void
open_at(struct server_scene *scene, const char *settings)
{
	char uri[256];

	(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?port=%u&%s", scene->world.postgres.port,
	               settings);
	scene_open_uri(scene, uri);
}

TEST(a_silent_address_is_given_up_for_the_next_one)
{
	/* A list with an empty element goes to libpq as a whole. */
	static const char *const lists[] = {"host=two.invalid", "host=127.0.0.2,&hostaddr=,127.0.0.1"};
	struct server_scene scene;
	uint64_t began_ms;
	int silent;

	scene_make_postgres(&scene, NULL);
	scene.world.timeout_ms = 10000;
	silent = listen_silently("127.0.0.2", &scene.world.postgres.port);
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
		open_at(&scene, lists[i]);
		(void)scene_recover(&scene);
		assert_true(is_readable(silent, 0));
		scene_close(&scene);
	}
	open_at(&scene, "host=127.0.0.1&connect_timeout=3s");
	scene_await_report(&scene, "connect_timeout");
	scene_close(&scene);

	began_ms = scene_now_ms(&scene);
	open_at(&scene, "host=127.0.0.2&connect_timeout=3");
	scene_await_report(&scene, "failed: timeout expired");
	assert_true(scene_now_ms(&scene) - began_ms >= 2900);
	assert_int_equal(close(silent), 0);
	scene_free(&scene);
}
