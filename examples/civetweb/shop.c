/*
 * A shop on CivetWeb, which takes one charge for each key.
 *
 *   cc -o shop shop.c guard.c $(pkg-config --cflags --libs libidem) -lcivetweb
 *   ./shop STORE PORT
 *
 *   POST /charges   with "Authorization: Bearer alice-token" and an Idempotency-Key
 *   POST /upload    needs no key, and has no limit
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "guard.h"

static const char *const routes[] = {
	"POST,PATCH /*",              /* these need a key */
	"PUT,DELETE /* required=off", /* guarded if they have one */
	"POST /upload off",
};

/* Stands for your login.  Returns the user's id, or NULL. */
static const char *
find_user(const struct mg_connection *connection)
{
	const char *token = mg_get_header(connection, "Authorization");

	if (token != NULL && strcmp(token, "Bearer alice-token") == 0)
		return "alice";
	return token != NULL && strcmp(token, "Bearer bob-token") == 0 ? "bob" : NULL;
}

static int
send_json(struct guard_request *request, unsigned status, const char *json)
{
	const struct idem_field type = {guard_text("Content-Type"), guard_text("application/json")};

	return guard_send(request, status, &type, 1, guard_text(json));
}

/* A real handler parses the body, or saves it.  Returns -1 if the connection has failed. */
static long long
measure_body(struct guard_request *request)
{
	char buffer[16384];
	long long len = 0;
	int got;

	while ((got = guard_read(request, buffer, sizeof buffer)) > 0)
		len += got;
	return got < 0 ? -1 : len;
}

static int
handle(struct guard_request *request)
{
	static atomic_int charges;
	const struct mg_request_info *info = mg_get_request_info(request->connection);
	const bool is_post = strcmp(info->request_method, "POST") == 0;
	const long long len = measure_body(request);
	char json[64];

	if (len < 0)
		return send_json(request, 400, "{\"error\":\"incomplete body\"}");
	if (is_post && strcmp(info->local_uri, "/charges") == 0) {
		(void)fprintf(stderr, "charged %s\n", request->user);
		(void)snprintf(json, sizeof json, "{\"charge\":%d,\"bytes\":%lld}", ++charges, len);
		return send_json(request, 201, json);
	}
	if (is_post && strcmp(info->local_uri, "/upload") == 0) {
		(void)snprintf(json, sizeof json, "{\"bytes\":%lld}", len);
		return send_json(request, 200, json);
	}
	return send_json(request, 404, "{\"error\":\"not found\"}");
}

/* A replay does not reach the handler, so the login comes first. */
static int
serve(struct mg_connection *connection, void *web)
{
	const char *user = find_user(connection);

	if (user == NULL) {
		(void)mg_send_http_error(connection, 401, "Log in first.");
		return 401;
	}
	return guard(web, connection, user, handle);
}

static void
fail(const char *why)
{
	(void)fprintf(stderr, "cannot start: %s\n", why);
	exit(1);
}

/* Serves until SIGINT or SIGTERM, and then lets the running handlers finish. */
static void
run(struct idem_web *web, const char *port)
{
	char address[32];
	const char *options[] = {"listening_ports", address, NULL};
	struct mg_context *server;
	sigset_t signals;
	int received;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGTERM);
	(void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
	(void)snprintf(address, sizeof address, "127.0.0.1:%s", port);
	(void)mg_init_library(0);
	server = mg_start(NULL, NULL, options);
	if (server == NULL)
		fail("CivetWeb cannot listen on that port");
	mg_set_request_handler(server, "/", serve, web);
	(void)fprintf(stderr, "listening on %s\n", address);
	(void)sigwait(&signals, &received);
	mg_stop(server);
	(void)mg_exit_library();
}

int
main(int argc, char **argv)
{
	struct idem_web *web;
	struct idem *idem;
	char why[1024];

	if (argc != 3)
		fail("give a store and a port, as in: shop lmdb:/var/lib/shop/keys 8080");
	if (idem_open(argv[1], NULL, &idem, why, sizeof why) != IDEM_OK)
		fail(why);
	if (idem_web_new(idem, NULL, &web, why, sizeof why) != IDEM_OK)
		fail(why);
	for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
		if (idem_web_route(web, routes[i], why, sizeof why) != IDEM_OK)
			fail(why);

	run(web, argv[2]);

	idem_web_free(web);
	idem_close(idem);
	return 0;
}
