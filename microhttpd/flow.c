/*
 * A guarded request, step by step: it is held, claimed, executed, settled and answered.
 *
 * On a thread that may wait it goes from step to step; on one that must not, the connection is suspended
 * while the store is asked, and libmicrohttpd calls again when it was resumed.
 */
#include "adapter.h"

#include <stdlib.h>

static enum MHD_Result follow_claim(const struct turn *turn);
static enum MHD_Result follow_settlement(const struct turn *turn);

/* ---- suspended ---- */

/* Resumes the connection when the store has answered.  It runs on the handle's thread. */
static void
resume(struct idem_call *call, int result, void *data)
{
	struct request *request = data;
	struct MHD_Connection *connection = request->connection;
	void (*wake)(void *) = request->mhd->settings.wake;
	void *wake_cls = request->mhd->settings.wake_cls;

	(void)call;
	request->result = result;
	MHD_resume_connection(connection); /* after which the request may be gone, and the adapter too */
	if (wake != NULL)
		wake(wake_cls);
}

/* Leaves the connection suspended, unless rc says that the store was not asked. */
static enum MHD_Result
await_store(struct request *request, int rc)
{
	if (rc != IDEM_OK)
		resume(NULL, rc, request);
	return MHD_YES;
}

/* ---- the handler ---- */

static enum MHD_Result
call_handler(const struct turn *turn, const char *data, size_t *len)
{
	struct request *request = turn->request;
	const struct idem_mhd_settings *settings = &request->mhd->settings;

	request->was_called = true;
	request->reply.may_queue = *len == 0;
	return settings->handler(settings->handler_cls, request->connection, turn->url, turn->method,
	                         turn->version, data, len, &request->req_cls, &request->reply);
}

/* Gives the body to the handler.  False: it has failed, or does not take the body. */
static bool
give_upload(const struct turn *turn)
{
	const struct request *request = turn->request;
	size_t given = 0, left;

	for (; given < request->len; given = request->len - left) {
		left = request->len - given;
		if (call_handler(turn, request->body + given, &left) != MHD_YES ||
		    left >= request->len - given)
			return false;
	}
	return true;
}

/* Runs the handler from its first call to its last, and tells whether it has answered. */
static bool
run_handler(const struct turn *turn)
{
	struct request *request = turn->request;
	size_t nothing = 0;

	if (call_handler(turn, NULL, &nothing) != MHD_YES)
		return false;
	if (request->reply.status != 0)
		return true;
	if (!give_upload(turn))
		return false;
	nothing = 0;
	return call_handler(turn, NULL, &nothing) == MHD_YES && request->reply.status != 0;
}

/* Calls the handler for an unguarded request, as libmicrohttpd would. */
static enum MHD_Result
pass(const struct turn *turn, const char *data, size_t *len)
{
	enum MHD_Result result = call_handler(turn, data, len);

	if (result == MHD_YES && turn->request->reply.status != 0)
		result = idem_mhd_send_reply(turn->request);
	return result;
}

/* ---- recording ---- */

static int
send_to_store(struct request *request, const struct idem_response *response)
{
	struct idem_call *call = request->call;

	if (request->stage == RESOLVING)
		return request->must_not_wait ? idem_resolve_done_async(call, response, resume, request)
		                              : idem_resolve_done(call, response);
	if (request->judgement == IDEM_JUDGED_REFUSED)
		return request->must_not_wait ? idem_refuse_async(call, response, resume, request)
		                              : idem_refuse(call, response);
	return request->must_not_wait ? idem_finish_async(call, response, resume, request)
	                              : idem_finish(call, response);
}

/* Gives the reply to the store. */
static int
record_reply(struct request *request)
{
	const struct idem_mhd *mhd = request->mhd;
	const struct idem_mhd_reply *reply = &request->reply;
	struct idem_field *fields = calloc(reply->count + 1, sizeof *fields);
	struct idem_response response = {.status = reply->status,
	                                 .label = request->claim.label,
	                                 .body_kept = !request->drops_body &&
	                                              reply->len <= mhd->settings.max_response,
	                                 .body = {reply->body, reply->len},
	                                 .fields = fields};
	size_t head_len;
	int rc;

	if (fields == NULL)
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < reply->count; i++)
		if (!idem_http_is_hidden(&mhd->rules, reply->fields[i].field.name))
			fields[response.field_count++] = reply->fields[i].field;
	if (!idem_http_fit_record(&response, &head_len))
		idem_mhd_trouble(mhd, "A response exceeds the limits of a record, so only its status is "
		                      "recorded. Send fewer or shorter header fields.");
	request->offered_body = response.body_kept;
	rc = send_to_store(request, &response);
	free(fields);
	return rc;
}

/* ---- settling ---- */

static void
judge(struct request *request)
{
	const struct idem_mhd_reply *reply = &request->reply;
	struct idem_evidence *evidence = &request->evidence;

	*evidence = reply->evidence;
	evidence->earlier_doubt = idem_mhd_attempt(reply) > 1;
	evidence->sent = evidence->whole = true;
	evidence->answered = reply->status != 0;
	evidence->status = reply->status;
	if (request->claim_sent)
		idem_http_note_claim(idem_call_schema_version(request->call), evidence);
	if (reply->odd_word && !atomic_exchange(&request->mhd->odd_word_reported, true))
		idem_mhd_trouble(request->mhd,
		                 "The handler's " IDEM_OUTCOME_FIELD
		                 " is ignored: it must be executed, refused, not-executed or unknown.");
	request->judgement = idem_judge(&request->mhd->rules.outcomes, evidence);
}

static int
abandon(struct request *request)
{
	char cause[IDEM_CAUSE_SIZE];
	int rc;

	idem_http_name_cause(&request->mhd->rules, &request->evidence, IDEM_CAUSE_GAVE_UP, cause);
	rc = idem_call_set_cause(request->call, cause);
	if (rc != IDEM_OK)
		return rc;
	return request->must_not_wait ? idem_abandon_async(request->call, resume, request)
	                              : idem_abandon(request->call);
}

static int
write_outcome(struct request *request)
{
	if (idem_http_is_kept(request->judgement))
		return record_reply(request);
	if (request->judgement == IDEM_JUDGED_NOT_EXECUTED)
		return request->must_not_wait ? idem_release_async(request->call, resume, request)
		                              : idem_release(request->call);
	return abandon(request);
}

static enum MHD_Result
settle(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = SETTLING;
	request->offered_body = false;
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return await_store(request, write_outcome(request));
	}
	request->result = write_outcome(request);
	return follow_settlement(turn);
}

/* Sends the handler's answer, or closes the connection if there is none. */
static enum MHD_Result
send_response(struct request *request)
{
	return request->reply.status != 0 ? idem_mhd_send_reply(request) : MHD_NO;
}

static void
report_settlement(const struct request *request, enum idem_http_settled settled)
{
	unsigned schema = request->claim_sent ? idem_call_schema_version(request->call) : 0;

	if (request->result != IDEM_OK)
		idem_mhd_trouble(request->mhd, idem_http_warn_unrecorded);
	else if (settled == IDEM_HTTP_TAKEN_OVER)
		idem_mhd_trouble(request->mhd,
		                 "An execution ended after its key was taken over; its response is "
		                 "not kept. If this recurs, raise lease_ms.");
	else if (settled == IDEM_HTTP_SETTLED &&
	         idem_http_expects_record(schema, &request->evidence, request->judgement) &&
	         !atomic_exchange(&request->mhd->no_record_reported, true))
		idem_mhd_trouble(
			request->mhd,
			"A handler took the claim and succeeded without committing idem.finish(), so it "
			"can run twice. Finish every claim, or do not call idem_mhd_claimed().");
}

static enum MHD_Result
follow_settlement(const struct turn *turn)
{
	struct request *request = turn->request;
	const struct idem_http_rules *rules = &request->mhd->rules;
	const struct idem_http_settlement settlement = {.status = request->result,
	                                                .verdict = idem_call_verdict(request->call),
	                                                .offered_body = request->offered_body,
	                                                .lost = idem_call_is_lost(request->call),
	                                                .lease_expired =
	                                                        idem_call_lease_expired(request->call)};
	enum idem_http_settled settled = idem_http_follow_settlement(rules, &settlement);
	/* A handler that returns MHD_NO wants its connection closed, which stands for an error page. */
	const struct idem_http_ending ending = {.evidence = &request->evidence,
	                                        .outcome = request->judgement,
	                                        .taken_over = settled == IDEM_HTTP_TAKEN_OVER,
	                                        .has_error_page = true};
	struct idem_problem problem;

	if (settled == IDEM_HTTP_NO_ROOM_FOR_BODY) {
		request->drops_body = true;
		return settle(turn);
	}
	report_settlement(request, settled);
	request->evidence.recorded = settled == IDEM_HTTP_RECORDED_BY_BACKEND;
	switch (idem_http_choose_response(rules, &ending, &problem)) {
	case IDEM_HTTP_SEND_RESPONSE:
		return send_response(request);
	case IDEM_HTTP_SEND_RECORD:
		return idem_mhd_replay(request);
	case IDEM_HTTP_ANSWER:
		return idem_mhd_send_problem(request, &problem);
	default:
		return MHD_NO;
	}
}

static enum MHD_Result
execute(const struct turn *turn)
{
	struct request *request = turn->request;

	if (!run_handler(turn))
		idem_mhd_reply_reset(&request->reply);
	if (request->call == NULL)
		return send_response(request);
	judge(request);
	return settle(turn);
}

/* ---- resolving a doubt ---- */

/* A reply means that the request was executed. */
static int
write_resolution(struct request *request)
{
	if (request->reply.status != 0)
		return record_reply(request);
	return request->must_not_wait ? idem_resolve_retry_async(request->call, resume, request)
	                              : idem_resolve_retry(request->call);
}

static enum MHD_Result
resolve(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = RESOLVING;
	request->offered_body = false;
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return await_store(request, write_resolution(request));
	}
	request->result = write_resolution(request);
	return follow_claim(turn);
}

static enum MHD_Result
ask(const struct turn *turn)
{
	struct request *request = turn->request;
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	enum idem_outcome outcome;

	request->was_asked = true;
	request->reply.may_queue = true;
	outcome = settings->ask(settings->ask_cls, request->connection, &request->reply);
	if (outcome != IDEM_OUTCOME_KEEP)
		idem_mhd_reply_reset(&request->reply);
	return outcome == IDEM_OUTCOME_RELEASE || request->reply.status != 0 ? resolve(turn)
	                                                                     : follow_claim(turn);
}

/* ---- claiming ---- */

static struct idem_http_claim
describe_claim(const struct request *request)
{
	struct idem_http_claim claim = {.status = request->result,
	                                .offered_body = request->offered_body,
	                                .may_ask = request->mhd->settings.ask != NULL && !request->was_asked};

	if (request->call != NULL) {
		claim.verdict = idem_call_verdict(request->call);
		claim.key_used = request->was_asked || idem_call_key_used(request->call);
		claim.met_other_trust = idem_call_met_other_trust(request->call);
	}
	return claim;
}

static void
report_other_trust(struct idem_mhd *mhd)
{
	if (!atomic_exchange(&mhd->trust_reported, true))
		idem_mhd_trouble(
			mhd,
			"A request got outcome-unknown, because a verified and an unverified caller have "
			"the same scope and key. If both are one caller, see idem_mhd_set_trust().");
}

/* Takes the step that follows a claim, or the resolution of a doubt.  The call itself does the waiting. */
static enum MHD_Result
follow_claim(const struct turn *turn)
{
	struct request *request = turn->request;
	const struct idem_http_claim claim = describe_claim(request);
	struct idem_problem problem;
	enum idem_http_step step = idem_http_follow_claim(&request->mhd->rules, &claim, &problem);

	request->drops_body = step == IDEM_HTTP_DROP_BODY;
	if (request->drops_body)
		return resolve(turn);
	idem_mhd_reply_reset(&request->reply);
	if (claim.status == IDEM_OK) {
		request->reply.call = request->call;
		request->reply.claim_sent = &request->claim_sent;
		idem_id_text(&request->claim.id, request->reply.id);
	}
	switch (step) {
	case IDEM_HTTP_PASS:
		idem_call_free(request->call);
		request->call = NULL;
		return execute(turn);
	case IDEM_HTTP_EXECUTE:
		return execute(turn);
	case IDEM_HTTP_SEND_RECORD:
		return idem_mhd_replay(request);
	case IDEM_HTTP_ASK:
		return ask(turn);
	case IDEM_HTTP_ANSWER:
		if (claim.met_other_trust)
			report_other_trust(request->mhd);
		return idem_mhd_send_problem(request, &problem);
	default:
		return MHD_NO;
	}
}

static enum MHD_Result
begin(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = CLAIMING;
	request->result =
		idem_call_new(request->mhd->idem, &request->claim, &request->former, &request->call);
	if (request->result == IDEM_OK)
		request->result = idem_call_set_trust(request->call, request->trust);
	if (request->result != IDEM_OK)
		return follow_claim(turn);
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return await_store(request, idem_call_begin_async(request->call, resume, request));
	}
	request->result = idem_call_begin(request->call);
	return follow_claim(turn);
}

static enum MHD_Result
claim(const struct turn *turn)
{
	static const char stopped[] = "The service is about to stop. Try again.";
	const struct idem_problem problem = {.code = IDEM_PROBLEM_STORE_UNAVAILABLE,
	                                     .detail = {stopped, sizeof stopped - 1}};
	struct request *request = turn->request;

	if (idem_mhd_identify(request, turn->url, turn->method) != IDEM_OK)
		return MHD_NO;
	request->is_counted = idem_mhd_enter(request->mhd);
	if (!request->is_counted)
		return idem_mhd_send_problem(request, &problem);
	return begin(turn);
}

/* ---- what libmicrohttpd calls ---- */

static enum MHD_Result
look_at_head(const struct turn *turn, const char *data, size_t *len)
{
	struct request *request = turn->request;

	if (!idem_mhd_examine(request, turn->method))
		return MHD_NO;
	if (request->stage == UNGUARDED)
		return pass(turn, data, len);
	/* A client that waits for "100 Continue" is refused before it sends its body. */
	if (request->refusal != NOT_REFUSED &&
	    MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Expect") != NULL)
		return idem_mhd_send_refusal(request);
	return MHD_YES;
}

static enum MHD_Result
upload(const struct turn *turn, const char *data, size_t *len)
{
	size_t n = *len;

	if (n == 0)
		return turn->request->refusal != NOT_REFUSED ? idem_mhd_send_refusal(turn->request)
		                                             : claim(turn);
	*len = 0;
	return idem_mhd_upload(turn->request, data, n) == IDEM_OK ? MHD_YES : MHD_NO;
}

enum MHD_Result
idem_mhd_handle(void *mhd, struct MHD_Connection *connection, const char *url, const char *method,
                const char *version, const char *upload_data, size_t *upload_data_size, void **req_cls)
{
	const struct turn turn = {*req_cls, url, method, version};

	(void)connection;
	if (turn.request == NULL) {
		idem_mhd_trouble(mhd, "Cannot serve a request: out of memory, or the daemon was started "
		                      "without idem_mhd_options().");
		return MHD_NO;
	}
	switch (turn.request->stage) {
	case ARRIVED:
		return look_at_head(&turn, upload_data, upload_data_size);
	case UNGUARDED:
		return pass(&turn, upload_data, upload_data_size);
	case UPLOADING:
		return upload(&turn, upload_data, upload_data_size);
	case CLAIMING:
	case RESOLVING:
		return follow_claim(&turn);
	default:
		return follow_settlement(&turn);
	}
}
