/* Sends the response that the store has: an earlier execution's, or what this one recorded itself. */
#include "adapter.h"

#include <stdlib.h>
#include <string.h>

/* A gateway that uses the same store may have recorded fields that libmicrohttpd does not send. */
static enum MHD_Result
add_fields(const struct request *request, struct MHD_Response *response, const struct idem_response *record)
{
	struct idem_http_rules rules = request->mhd->rules;
	struct idem_bytes charset, run = idem_http_begin_replay(record, &charset);
	struct idem_field field;

	if (request->stage == SETTLING)
		rules.hidden_count = 0; /* this is the first client */
	while (idem_http_next_replayed(&rules, &run, &field))
		if (idem_mhd_field_can_be_sent(field.name, field.value) &&
		    idem_mhd_add_field(response, field.name, field.value) != MHD_YES)
			return MHD_NO;
	return MHD_YES;
}

static struct MHD_Response *
create_response(struct idem_bytes body)
{
	char *copy = malloc(body.len + 1);
	struct MHD_Response *response;

	if (copy == NULL)
		return NULL;
	if (body.len > 0)
		memcpy(copy, body.data, body.len);
	response = MHD_create_response_from_buffer(body.len, copy, MHD_RESPMEM_MUST_FREE);
	if (response == NULL)
		free(copy);
	return response;
}

static void
report_unusable_record(struct idem_mhd *mhd, int status)
{
	if (status != IDEM_E_ROUTED)
		idem_mhd_trouble(mhd,
		                 "Cannot read the record of a key: check the store with \"idem verify\".");
	else if (!atomic_exchange(&mhd->route_reported, true))
		idem_mhd_trouble(mhd, idem_http_warn_routed);
}

enum MHD_Result
idem_mhd_replay(struct request *request)
{
	struct idem_response record;
	struct idem_problem problem;
	struct MHD_Response *response;
	enum MHD_Result result;
	int status = idem_call_response(request->call, &record);

	if (status != IDEM_OK)
		report_unusable_record(request->mhd, status);
	/* A call cannot replace a record, so asking for its body would be of no use. */
	if (idem_http_plan_replay(status, &record, false, &problem) != IDEM_HTTP_SEND_RECORD)
		return idem_mhd_send_problem(request, &problem);
	response = create_response(record.body);
	if (response == NULL)
		return MHD_NO;
	result = add_fields(request, response, &record);
	if (result == MHD_YES)
		result = idem_mhd_add_outcome(request, response,
		                              idem_call_is_correctable(request->call) ? IDEM_JUDGED_REFUSED
		                                                                      : IDEM_JUDGED_EXECUTED);
	if (result == MHD_YES && request->stage != SETTLING)
		result = MHD_add_response_header(response, "Idempotent-Replayed", "true");
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, record.status, response);
	MHD_destroy_response(response);
	return result;
}
