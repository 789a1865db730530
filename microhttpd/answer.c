/* Responses that are sent: what the handler answered, and what is answered in its stead. */
#include "adapter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum MHD_Result
idem_mhd_add_field(struct MHD_Response *response, struct idem_bytes name, struct idem_bytes value)
{
	char *text = malloc(name.len + value.len + 2);
	enum MHD_Result result;

	if (text == NULL)
		return MHD_NO;
	memcpy(text, name.data, name.len);
	text[name.len] = '\0';
	memcpy(text + name.len + 1, value.data, value.len);
	text[name.len + 1 + value.len] = '\0';
	result = MHD_add_response_header(response, text, text + name.len + 1);
	free(text);
	return result;
}

enum MHD_Result
idem_mhd_add_outcome(const struct request *request, struct MHD_Response *response,
                     enum idem_judgement judgement)
{
	if (judgement == IDEM_JUDGED_NONE ||
	    MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Idempotency-Attempt") == NULL)
		return MHD_YES;
	return MHD_add_response_header(response, IDEM_OUTCOME_FIELD, idem_judgement_name(judgement));
}

/* Returns what an outer Idem is told of the handler's answer.  It judges a bare status by its own lists. */
static enum idem_judgement
find_outcome_to_tell(const struct request *request)
{
	if (request->call == NULL)
		return request->reply.evidence.said;
	return idem_http_status_tells_outcome(request->mhd->usual, &request->evidence, request->judgement)
	               ? IDEM_JUDGED_NONE
	               : request->judgement;
}

enum MHD_Result
idem_mhd_send_reply(struct request *request)
{
	struct idem_mhd_reply *reply = &request->reply;
	struct MHD_Response *response =
		MHD_create_response_from_buffer(reply->len, reply->body, MHD_RESPMEM_MUST_FREE);
	enum MHD_Result result;

	if (response == NULL)
		return MHD_NO;
	reply->body = NULL;
	result = idem_mhd_add_outcome(request, response, find_outcome_to_tell(request));
	for (size_t i = 0; result == MHD_YES && i < reply->count; i++)
		result = idem_mhd_add_field(response, reply->fields[i].field.name,
		                            reply->fields[i].field.value);
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, reply->status, response);
	MHD_destroy_response(response);
	return result;
}

static struct idem_bytes
get_docs_url(const struct request *request)
{
	const char *url = request->mhd->settings.docs_url;

	return (struct idem_bytes){url, url != NULL ? strlen(url) : 0};
}

/* Sends one of Idem's own answers, and frees json. */
static enum MHD_Result
send_json(struct request *request, const struct idem_http_answer *answer, char *json, size_t len)
{
	char values[IDEM_HTTP_ANSWER_BUF_LEN +
	            IDEM_PROBLEM_URL_MAX]; /* idem_mhd_new() refuses a longer URL */
	struct idem_field fields[IDEM_HTTP_ANSWER_FIELDS_MAX];
	size_t count = idem_http_list_answer_fields(&request->mhd->rules, answer, get_docs_url(request),
	                                            values, fields);
	struct MHD_Response *response = MHD_create_response_from_buffer(len, json, MHD_RESPMEM_MUST_FREE);
	enum MHD_Result result;

	if (response == NULL) {
		free(json);
		return MHD_NO;
	}
	result = MHD_add_response_header(response, "Content-Type", IDEM_PROBLEM_MEDIA_TYPE);
	if (result == MHD_YES)
		result = MHD_add_response_header(response, "Content-Language", "en");
	if (result == MHD_YES)
		result = idem_mhd_add_outcome(request, response, answer->outcome);
	for (size_t i = 0; result == MHD_YES && i < count; i++)
		result = idem_mhd_add_field(response, fields[i].name, fields[i].value);
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, answer->status, response);
	MHD_destroy_response(response);
	return result;
}

enum MHD_Result
idem_mhd_send_problem(struct request *request, const struct idem_problem *problem)
{
	const struct idem_http_answer answer = idem_http_plan_answer(
		&request->mhd->rules, problem->code, request->was_called || request->was_asked);
	struct idem_problem full = *problem;
	char *json;
	size_t len;

	full.status = answer.status;
	full.docs_url = get_docs_url(request);
	if (idem_problem_render(&full, &json, &len) != IDEM_OK)
		return MHD_NO;
	return send_json(request, &answer, json, len);
}

/* What has nothing to do with keys: RFC 9457, section 4.2.1. */
static enum MHD_Result
send_blank(struct request *request, unsigned status, const char *title, const char *detail)
{
	const struct idem_http_answer answer = {.status = status, .outcome = IDEM_JUDGED_NOT_EXECUTED};
	size_t cap = 96 + strlen(title) + strlen(detail);
	char *json = malloc(cap);
	int len;

	if (json == NULL)
		return MHD_NO;
	len = snprintf(json, cap,
	               "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%u,\"detail\":\"%s\"}", title,
	               status, detail);
	return send_json(request, &answer, json, (size_t)len);
}

enum MHD_Result
idem_mhd_send_refusal(struct request *request)
{
	char detail[96];

	switch (request->refusal) {
	case TOO_LARGE:
		(void)snprintf(detail, sizeof detail, "The request's body is longer than %zu bytes.",
		               request->mhd->settings.max_request);
		return send_blank(request, 413, "Content Too Large", detail);
	case NO_SUSPENSION:
		return send_blank(
			request, 500, "Internal Server Error",
			"The service is not configured for idempotency keys. Nothing was executed.");
	default:
		return idem_mhd_send_problem(request, &request->problem);
	}
}
