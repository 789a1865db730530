/* The response that the store has: an earlier execution's, or what this one recorded itself. */
#include "adapter.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static enum MHD_Result
send_not_kept(struct request *request, const struct idem_response *kept)
{
	struct idem_problem problem = {.code = IDEM_PROBLEM_RESPONSE_NOT_KEPT,
	                               .original_status = kept->status};
	struct idem_bytes run = kept->field_run;
	struct idem_field field;

	while (idem_response_next(&run, &field)) {
		if (field.name.len == 8 && strncasecmp(field.name.data, "Location", 8) == 0) {
			problem.original_location = field.value;
			break;
		}
	}
	return idem_mhd_send_problem(request, &problem);
}

/* A gateway that uses the same store may have kept fields that libmicrohttpd does not send. */
static enum MHD_Result
add_fields(struct MHD_Response *response, const struct idem_response *kept)
{
	struct idem_bytes run = kept->field_run;
	struct idem_field field;

	while (idem_response_next(&run, &field))
		if (idem_mhd_field_can_be_sent(field.name, field.value) &&
		    idem_mhd_add_field(response, field.name, field.value) != MHD_YES)
			return MHD_NO;
	return MHD_YES;
}

static struct MHD_Response *
response_with(struct idem_bytes body)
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

enum MHD_Result
idem_mhd_replay(struct request *request)
{
	struct idem_response kept;
	struct MHD_Response *response;
	enum MHD_Result result;

	if (idem_call_response(request->call, &kept) != IDEM_OK) {
		idem_mhd_trouble(request->mhd,
		                 "Cannot read the record of a key: check the store with \"idem verify\".");
		return idem_mhd_send_code(request, IDEM_PROBLEM_OUTCOME_UNKNOWN);
	}
	if (!kept.body_kept)
		return send_not_kept(request, &kept);
	response = response_with(kept.body);
	if (response == NULL)
		return MHD_NO;
	result = add_fields(response, &kept);
	if (result == MHD_YES)
		result = idem_mhd_add_outcome(request, response, IDEM_JUDGED_EXECUTED);
	if (result == MHD_YES && request->stage != SETTLING)
		result = MHD_add_response_header(response, "Idempotent-Replayed", "true");
	if (result == MHD_YES)
		result = MHD_queue_response(request->connection, kept.status, response);
	MHD_destroy_response(response);
	return result;
}
