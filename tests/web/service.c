/*
 * A scripted service on idem/web.h: web_service MODE PORT STORE [route=LINE | NAME=VALUE ...].  It takes the
 * place of ../microhttpd/service.c, and obeys status, h, text, len, gate, /count and /open of its script.h.
 * Its server is libmicrohttpd without the adapter, with a thread for each connection, so it ignores MODE.
 */
#include <arpa/inet.h>
#include <microhttpd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <idem/web.h>

#define FIELDS_MAX 32

struct fields {
	struct idem_field all[FIELDS_MAX];
	size_t count;
};

struct request {
	bool has_head;
	size_t len;
	char target[4096], body[4096], text[4096];
	struct fields sent, own;
};

static atomic_int executions;
static atomic_bool is_open;
static unsigned unknown; /* the handler says that this status leaves a doubt */

static enum MHD_Result
add_field(void *list, enum MHD_ValueKind kind, const char *name, const char *value)
{
	struct fields *fields = list;

	(void)kind;
	if (fields->count == FIELDS_MAX)
		abort();
	fields->all[fields->count++] =
		(struct idem_field){{name, strcspn(name, ":")}, {value, strlen(value)}};
	return MHD_YES;
}

static enum MHD_Result
add_scripted_field(void *list, enum MHD_ValueKind kind, const char *word, const char *line)
{
	return strcmp(word, "h") == 0 ? add_field(list, kind, line, strchr(line, ':') + 1) : MHD_YES;
}

static const char *
said(struct MHD_Connection *connection, const char *name, const char *otherwise)
{
	const char *value =
		MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND | MHD_HEADER_KIND, name);

	return value != NULL ? value : otherwise;
}

static enum MHD_Result
send_answer(struct MHD_Connection *connection, const struct idem_web_answer *answer)
{
	struct MHD_Response *response = MHD_create_response_from_buffer(
		answer->body.len, (void *)answer->body.data, MHD_RESPMEM_MUST_COPY);
	enum MHD_Result result;

	for (size_t i = 0; i < answer->field_count; i++)
		if (MHD_add_response_header(response, answer->fields[i].name.data,
		                            answer->fields[i].value.data) != MHD_YES)
			abort();
	result = MHD_queue_response(connection, answer->status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result
execute(struct MHD_Connection *connection, struct request *request, struct idem_web_call *call)
{
	const unsigned status = (unsigned)atoi(said(connection, "status", "201"));
	const char *text = said(connection, "text", request->text);
	struct idem_bytes body;

	(void)snprintf(request->text, sizeof request->text, "%*d", atoi(said(connection, "len", "1")),
	               ++executions);
	body = (struct idem_bytes){text, strlen(text)};
	while (said(connection, "gate", NULL) != NULL && !is_open)
		(void)usleep(1000);
	if (call == NULL)
		return send_answer(connection, &(struct idem_web_answer){.status = status, .body = body});
	(void)MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, add_scripted_field, &request->own);
	if (status == unknown)
		(void)add_field(&request->own, MHD_HEADER_KIND, "Idempotency-Outcome", "unknown");
	return send_answer(connection,
	                   idem_web_finish(call, status, request->own.all, request->own.count, body));
}

static enum MHD_Result
guard(struct idem_web *web, struct MHD_Connection *connection, const char *method, struct request *request)
{
	const struct idem_web_answer *answer = NULL;
	struct idem_web_call *call;
	enum MHD_Result result;

	(void)MHD_get_connection_values(connection, MHD_HEADER_KIND, add_field, &request->sent);
	if (idem_web_call_new(web, method, request->target, request->sent.all, request->sent.count, &call) !=
	    IDEM_OK)
		return MHD_NO;
	if (call != NULL)
		answer = idem_web_begin(call, said(connection, "X-Account", NULL),
		                        (struct idem_bytes){request->body, request->len});
	result = answer != NULL ? send_answer(connection, answer) : execute(connection, request, call);
	idem_web_call_free(call);
	return result;
}

static enum MHD_Result
handle(void *web, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *len, void **req_cls)
{
	struct request *request = *req_cls;

	(void)version;
	if (request == NULL || *len > sizeof request->body - request->len)
		return MHD_NO;
	if (!request->has_head) {
		request->has_head = true;
		return MHD_YES;
	}
	if (*len > 0) {
		memcpy(request->body + request->len, data, *len);
		request->len += *len;
		*len = 0;
		return MHD_YES;
	}
	if (strcmp(method, "GET") != 0)
		return guard(web, connection, method, request);
	if (strcmp(url, "/open") == 0)
		is_open = true;
	(void)snprintf(request->text, sizeof request->text, "%d", executions);
	return send_answer(
		connection,
		&(struct idem_web_answer){.status = 200, .body = {request->text, strlen(request->text)}});
}

static void *
arrive(void *cls, const char *target, struct MHD_Connection *connection)
{
	struct request *request = calloc(1, sizeof *request);

	(void)cls, (void)connection;
	if (request != NULL)
		(void)snprintf(request->target, sizeof request->target, "%s", target);
	return request;
}

static void
forget(void *cls, struct MHD_Connection *connection, void **request, enum MHD_RequestTerminationCode code)
{
	(void)cls, (void)connection, (void)code;
	free(*request);
}

/* The routes come first in the list, but must follow the settings. */
static bool
configure(struct idem_web *web, char **words, int count, char *why, size_t cap)
{
	int rc = IDEM_OK;

	while (rc == IDEM_OK && count > 0) {
		char *value = words[--count], *name = strsep(&value, "=");

		if (strcmp(name, "unknown") == 0)
			unknown = (unsigned)atoi(value);
		else if (strcmp(name, "route") == 0)
			rc = idem_web_route(web, value, why, cap);
		else
			rc = idem_web_set(web, name, value, why, cap);
	}
	return rc == IDEM_OK;
}

int
main(int argc, char **argv)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	char why[2048] = "too few arguments", byte;
	struct MHD_Daemon *daemon;
	struct idem_web *web;
	struct idem *idem;

	if (argc < 4 || idem_open(argv[3], NULL, &idem, why, sizeof why) != IDEM_OK ||
	    idem_web_new(idem, NULL, &web, why, sizeof why) != IDEM_OK ||
	    !configure(web, argv + 4, argc - 4, why, sizeof why)) {
		(void)fprintf(stderr, "%s\n", why);
		return 2;
	}
	address.sin_port = htons((uint16_t)atoi(argv[2]));
	daemon = MHD_start_daemon(MHD_USE_THREAD_PER_CONNECTION | MHD_USE_INTERNAL_POLLING_THREAD, 0, NULL,
	                          NULL, handle, web, MHD_OPTION_SOCK_ADDR, &address,
	                          MHD_OPTION_URI_LOG_CALLBACK, arrive, NULL, MHD_OPTION_NOTIFY_COMPLETED,
	                          forget, NULL, MHD_OPTION_END);
	if (daemon == NULL)
		return 1;
	printf("ready\n");
	(void)fflush(stdout);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	MHD_stop_daemon(daemon);
	idem_web_free(web);
	idem_close(idem);
	return 0;
}
