/*
 * One handler on CivetWeb and on libmicrohttpd, for c.py: c_server KIND PORT [STORE].  KIND is civetweb, or
 * libmicrohttpd's mode epoll or threads.  Without a store, Idem is not called.  A GET counts the executions.
 */
#include <arpa/inet.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <idem/microhttpd.h>

#include "../examples/civetweb/guard.h"

#define JSON_SIZE 64
#define ROUTE "POST /charges labels=on"

static char why[1024] = "cannot start the server";

static void
charge(const char *method, char json[JSON_SIZE])
{
	static atomic_long charges;

	(void)snprintf(json, JSON_SIZE, "{\"charge\":%ld}", strcmp(method, "GET") == 0 ? charges : ++charges);
}

/* ---- CivetWeb ---- */

static int
handle_civetweb(struct guard_request *request)
{
	const struct idem_field type = {guard_text("Content-Type"), guard_text("application/json")};
	char body[256], json[JSON_SIZE];

	while (guard_read(request, body, sizeof body) > 0)
		continue;
	charge(mg_get_request_info(request->connection)->request_method, json);
	return guard_send(request, 201, &type, 1, guard_text(json));
}

static int
serve_civetweb(struct mg_connection *connection, void *web)
{
	if (web == NULL)
		return handle_civetweb(&(struct guard_request){.connection = connection});
	return guard(web, connection, NULL, handle_civetweb);
}

static bool
start_civetweb(struct idem *idem, uint16_t port)
{
	char address[32];
	const char *options[] = {
		"listening_ports", address, "enable_keep_alive", "yes", "tcp_nodelay", "1", NULL};
	struct idem_web *web = NULL;
	struct mg_context *server;

	if (idem != NULL && (idem_web_new(idem, "0.5", &web, why, sizeof why) != IDEM_OK ||
	                     idem_web_route(web, ROUTE, why, sizeof why) != IDEM_OK))
		return false;
	(void)snprintf(address, sizeof address, "127.0.0.1:%u", port);
	(void)mg_init_library(0);
	server = mg_start(NULL, NULL, options);
	if (server != NULL)
		mg_set_request_handler(server, "/", serve_civetweb, web);
	return server != NULL;
}

/* ---- libmicrohttpd ---- */

static enum MHD_Result
send_directly(struct MHD_Connection *connection, char *json)
{
	struct MHD_Response *response =
		MHD_create_response_from_buffer(strlen(json), json, MHD_RESPMEM_MUST_COPY);
	enum MHD_Result result = MHD_NO;

	if (response != NULL &&
	    MHD_add_response_header(response, "Content-Type", "application/json") == MHD_YES)
		result = MHD_queue_response(connection, 201, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result
handle_mhd(void *cls, struct MHD_Connection *connection, const char *url, const char *method,
           const char *version, const char *data, size_t *len, void **request, struct idem_mhd_reply *reply)
{
	char json[JSON_SIZE];

	(void)cls, (void)url, (void)version, (void)data;
	if (*request == NULL || *len > 0) {
		*request = connection;
		*len = 0;
		return MHD_YES;
	}
	charge(method, json);
	if (reply == NULL)
		return send_directly(connection, json);
	if (idem_mhd_header(reply, "Content-Type", "application/json") != MHD_YES)
		return MHD_NO;
	return idem_mhd_queue(reply, 201, json, strlen(json));
}

static enum MHD_Result
handle_bare_mhd(void *cls, struct MHD_Connection *connection, const char *url, const char *method,
                const char *version, const char *data, size_t *len, void **request)
{
	return handle_mhd(cls, connection, url, method, version, data, len, request, NULL);
}

static bool
start_mhd(struct idem *idem, uint16_t port, unsigned flags)
{
	const struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct idem_mhd_settings settings;
	struct idem_mhd *mhd;

	if (idem == NULL)
		return MHD_start_daemon(flags, 0, NULL, NULL, handle_bare_mhd, NULL, MHD_OPTION_SOCK_ADDR,
		                        &address, MHD_OPTION_END) != NULL;
	idem_mhd_settings_init(&settings);
	settings.handler = handle_mhd;
	if (idem_mhd_new(idem, &settings, &mhd) != IDEM_OK ||
	    idem_mhd_route(mhd, ROUTE, why, sizeof why) != IDEM_OK)
		return false;
	return MHD_start_daemon(flags, 0, NULL, NULL, idem_mhd_handle, mhd, MHD_OPTION_SOCK_ADDR, &address,
	                        MHD_OPTION_ARRAY, idem_mhd_options(mhd), MHD_OPTION_END) != NULL;
}

static bool
start(const char *kind, uint16_t port, const char *store)
{
	const unsigned mode =
		strcmp(kind, "epoll") == 0 ? MHD_ALLOW_SUSPEND_RESUME : MHD_USE_THREAD_PER_CONNECTION;
	struct idem *idem = NULL;

	if (store != NULL && idem_open(store, NULL, &idem, why, sizeof why) != IDEM_OK)
		return false;
	if (strcmp(kind, "civetweb") == 0)
		return start_civetweb(idem, port);
	return start_mhd(idem, port, MHD_USE_AUTO_INTERNAL_THREAD | mode);
}

int
main(int argc, char **argv)
{
	char byte;

	if (argc < 3 || !start(argv[1], (uint16_t)strtoul(argv[2], NULL, 10), argv[3])) {
		(void)fprintf(stderr, "%s\n", argc < 3 ? "usage: c_server KIND PORT [STORE]" : why);
		return 1;
	}
	printf("ready\n");
	(void)fflush(stdout);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		continue;
	_exit(0); /* its threads still run */
}
