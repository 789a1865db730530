/* Responses that are sent: what the handler answered, and what is answered in its stead. */
#include "adapter.h"

#include <inttypes.h>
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
	/* A bare status is for an outer Idem to judge by its own lists. */
	result = idem_mhd_add_outcome(request, response,
	                              idem_mhd_attempt(reply) > 1 ? request->judgement : reply->said);
	for (size_t i = 0; result == MHD_YES && i < reply->count; i++)
		result = idem_mhd_add_field(response, reply->fields[i].field.name,
		                            reply->fields[i].field.value);
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, reply->status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result
add_link(struct MHD_Response *response, const char *url)
{
	char *link = malloc(strlen(url) + sizeof "<>; rel=\"describedby\"");
	enum MHD_Result result;

	if (link == NULL)
		return MHD_NO;
	(void)sprintf(link, "<%s>; rel=\"describedby\"", url);
	result = MHD_add_response_header(response, "Link", link);
	free(link);
	return result;
}

static enum MHD_Result
add_retry_after(struct MHD_Response *response, uint64_t ms)
{
	char seconds[24];

	(void)snprintf(seconds, sizeof seconds, "%" PRIu64, ms / 1000 + (ms % 1000 > 0));
	return MHD_add_response_header(response, "Retry-After", seconds);
}

/* Takes json over. */
static enum MHD_Result
send_json(struct request *request, unsigned status, char *json, size_t len, enum idem_judgement judgement,
          bool come_again)
{
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	struct MHD_Response *response = MHD_create_response_from_buffer(len, json, MHD_RESPMEM_MUST_FREE);
	enum MHD_Result result;

	if (response == NULL) {
		free(json);
		return MHD_NO;
	}
	result = MHD_add_response_header(response, "Content-Type", IDEM_PROBLEM_MEDIA_TYPE);
	if (result == MHD_YES)
		result = MHD_add_response_header(response, "Content-Language", "en");
	if (result == MHD_YES && settings->docs_url != NULL)
		result = add_link(response, settings->docs_url);
	if (result == MHD_YES)
		result = idem_mhd_add_outcome(request, response, judgement);
	if (result == MHD_YES && come_again)
		result = add_retry_after(response, settings->retry_after_ms);
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, status, response);
	MHD_destroy_response(response);
	return result;
}

enum MHD_Result
idem_mhd_send_problem(struct request *request, const struct idem_problem *problem)
{
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	struct idem_problem full = *problem;
	char *json;
	size_t len;
	enum idem_judgement judgement = idem_judgement_of_problem(full.code);

	/* An outer Idem must not release its key once the handler has run. */
	if (request->was_called && judgement == IDEM_JUDGED_NOT_EXECUTED)
		judgement = IDEM_JUDGED_UNKNOWN;
	full.status = idem_problem_status(full.code);
	if (full.code == IDEM_PROBLEM_IN_PROGRESS)
		full.status = settings->conflict_status;
	if (settings->docs_url != NULL)
		full.docs_url = (struct idem_bytes){settings->docs_url, strlen(settings->docs_url)};
	if (idem_problem_render(&full, &json, &len) != IDEM_OK)
		return MHD_NO;
	return send_json(request, full.status, json, len, judgement,
	                 full.code == IDEM_PROBLEM_IN_PROGRESS ||
	                         full.code == IDEM_PROBLEM_STORE_UNAVAILABLE);
}

enum MHD_Result
idem_mhd_send_code(struct request *request, enum idem_problem_code code)
{
	const struct idem_problem problem = {.code = code};

	return idem_mhd_send_problem(request, &problem);
}

/* What has nothing to do with keys: RFC 9457, section 4.2.1. */
static enum MHD_Result
send_blank(struct request *request, unsigned status, const char *title, const char *detail)
{
	size_t cap = 96 + strlen(title) + strlen(detail);
	char *json = malloc(cap);
	int len;

	if (json == NULL)
		return MHD_NO;
	len = snprintf(json, cap,
	               "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%u,\"detail\":\"%s\"}", title,
	               status, detail);
	return send_json(request, status, json, (size_t)len, IDEM_JUDGED_NOT_EXECUTED, false);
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
