/* Passes CivetWeb's requests to idem/web.h, and its answers back. */
#include "guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct idem_bytes
guard_text(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

static bool
has_field(const struct idem_web_answer *answer, const char *name)
{
	for (size_t i = 0; i < answer->field_count; i++)
		if (strcasecmp(answer->fields[i].name.data, name) == 0)
			return true;
	return false;
}

/*
 * Adds the headers of the option additional_header, which CivetWeb adds only to responses that it makes
 * itself. The answer's own header of the same name wins, because browsers refuse a repeated CORS header.
 */
static int
add_server_fields(struct mg_connection *connection, const struct idem_web_answer *answer)
{
	char *lines = strdup(mg_get_option(mg_get_context(connection), "additional_header")), *rest;
	int rc = 0;

	if (lines == NULL)
		return -1;
	for (char *name = strtok_r(lines, "\r\n", &rest); name != NULL;
	     name = strtok_r(NULL, "\r\n", &rest)) {
		char *value = strchr(name, ':');

		if (value == NULL)
			continue;
		*value++ = '\0';
		if (!has_field(answer, name))
			rc |= mg_response_header_add(connection, name, value + strspn(value, " \t"), -1);
	}
	free(lines);
	return rc;
}

static int
send_answer(struct mg_connection *connection, const struct idem_web_answer *answer)
{
	char length[24];
	int rc = mg_response_header_start(connection, (int)answer->status);

	(void)snprintf(length, sizeof length, "%zu", answer->body.len);
	if (answer->status != 204 && answer->status != 304)
		rc |= mg_response_header_add(connection, "Content-Length", length, -1);
	for (size_t i = 0; i < answer->field_count; i++)
		rc |= mg_response_header_add(connection, answer->fields[i].name.data,
		                             answer->fields[i].value.data, -1);
	rc |= add_server_fields(connection, answer);
	if (rc != 0 || mg_response_header_send(connection) != 0 ||
	    mg_write(connection, answer->body.data, answer->body.len) < 0)
		mg_disable_connection_keep_alive(connection); /* so that the client retries */
	return (int)answer->status;
}

int
guard_send(struct guard_request *request, unsigned status, const struct idem_field *fields, size_t count,
           struct idem_bytes body)
{
	const struct idem_web_answer own = {
		.status = status, .fields = fields, .field_count = count, .body = body};

	if (request->call == NULL)
		return send_answer(request->connection, &own);
	return send_answer(request->connection, idem_web_finish(request->call, status, fields, count, body));
}

int
guard_read(struct guard_request *request, void *buffer, size_t size)
{
	const size_t left = request->len - request->taken, len = size < left ? size : left;

	if (request->call == NULL)
		return mg_read(request->connection, buffer, size);
	memcpy(buffer, request->body + request->taken, len);
	request->taken += len;
	return (int)len;
}

/* Reads the body, and claims the key.  Returns the answer, or NULL if the handler must run. */
static const struct idem_web_answer *
begin(struct guard_request *request, long long length)
{
	static const struct idem_web_answer no_memory = {.status = 500}, cut_short = {.status = 400};
	const size_t max = idem_web_max_body(request->call);
	const size_t size = length >= 0 && length <= (long long)max ? (size_t)length : max + 1;
	int got;

	request->body = malloc(size + 1);
	if (request->body == NULL)
		return &no_memory;
	while ((got = mg_read(request->connection, request->body + request->len, size - request->len)) > 0)
		request->len += (size_t)got;
	if (got < 0 || (length >= 0 && request->len < size))
		return &cut_short;
	return idem_web_begin(request->call, request->user, (struct idem_bytes){request->body, request->len});
}

/* CivetWeb decodes the path in place, so this encodes it again.  The result is from malloc(3), or NULL. */
static char *
make_target(const struct mg_connection *connection)
{
	const struct mg_request_info *info = mg_get_request_info(connection);
	const char *decodes = mg_get_option(mg_get_context(connection), "decode_url");
	const bool is_decoded = strcasecmp(decodes, "yes") == 0;
	const char *query = info->query_string != NULL ? info->query_string : "";
	char *target = malloc(3 * strlen(info->request_uri) + strlen(query) + 2), *end = target;

	if (target == NULL)
		return NULL;
	for (const unsigned char *at = (const unsigned char *)info->request_uri; *at != '\0'; at++) {
		if (is_decoded && (*at <= ' ' || *at > '~' || strchr("%?#", *at) != NULL))
			end += snprintf(end, 4, "%%%02X", *at);
		else
			*end++ = (char)*at;
	}
	(void)snprintf(end, strlen(query) + 2, "%s%s", info->query_string != NULL ? "?" : "", query);
	return target;
}

static bool
make_call(struct idem_web *web, const struct mg_connection *connection, struct idem_web_call **ret_call)
{
	const struct mg_request_info *info = mg_get_request_info(connection);
	struct idem_field fields[MG_MAX_HEADERS];
	char *target = make_target(connection);
	int rc;

	if (target == NULL)
		return false;
	for (int i = 0; i < info->num_headers; i++)
		fields[i] = (struct idem_field){guard_text(info->http_headers[i].name),
		                                guard_text(info->http_headers[i].value)};
	rc = idem_web_call_new(web, info->request_method, target, fields, (size_t)info->num_headers,
	                       ret_call);
	free(target);
	return rc == IDEM_OK;
}

int
guard(struct idem_web *web, struct mg_connection *connection, const char *user,
      int (*handler)(struct guard_request *request))
{
	const struct mg_request_info *info = mg_get_request_info(connection);
	struct guard_request request = {.connection = connection, .user = user};
	const struct idem_web_answer *answer;
	int status;

	if (!make_call(web, connection, &request.call))
		return send_answer(connection, &(struct idem_web_answer){.status = 500});
	answer = request.call != NULL ? begin(&request, info->content_length) : NULL;
	status = answer != NULL ? send_answer(connection, answer) : handler(&request);
	idem_web_call_free(request.call);
	free(request.body);
	return status;
}
