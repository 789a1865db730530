/*
 * A guarded request, step by step: it is held, claimed, executed, settled and answered.
 *
 * On a thread that may wait it goes from step to step; on one that must not, the connection is suspended
 * while the store is asked, and libmicrohttpd calls again when it was resumed.
 */
#include "adapter.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static enum MHD_Result decided(const struct turn *turn);
static enum MHD_Result resolved(const struct turn *turn);
static enum MHD_Result settled(const struct turn *turn);

/* ---- suspended ---- */

/* On the handle's thread. */
static void
told(struct idem_call *call, int result, void *data)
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

/* rc: whether told() will come. */
static enum MHD_Result
come_back(struct request *request, int rc)
{
	if (rc != IDEM_OK)
		told(NULL, rc, request);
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

/* False: it failed, or does not take what it is given. */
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

/* Whether it answered. */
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

/* As if there were no adapter. */
static enum MHD_Result
pass(const struct turn *turn, const char *data, size_t *len)
{
	enum MHD_Result result = call_handler(turn, data, len);

	if (result == MHD_YES && turn->request->reply.status != 0)
		result = idem_mhd_send_reply(turn->request);
	return result;
}

/* ---- what is kept ---- */

static bool
is_hidden(const struct idem_mhd_settings *settings, struct idem_bytes name)
{
	if (settings->hide_fields == NULL)
		return false;
	for (const char *const *hidden = settings->hide_fields; *hidden != NULL; hidden++)
		if (strlen(*hidden) == name.len && strncasecmp(*hidden, name.data, name.len) == 0)
			return true;
	return false;
}

static int
give(struct request *request, const struct idem_response *response)
{
	struct idem_call *call = request->call;

	if (request->stage == RESOLVING)
		return request->must_not_wait ? idem_resolve_done_async(call, response, told, request)
		                              : idem_resolve_done(call, response);
	if (request->judgement == IDEM_JUDGED_REFUSED)
		return request->must_not_wait ? idem_refuse_async(call, response, told, request)
		                              : idem_refuse(call, response);
	return request->must_not_wait ? idem_finish_async(call, response, told, request)
	                              : idem_finish(call, response);
}

/* Gives the reply to the store. */
static int
keep(struct request *request)
{
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	const struct idem_mhd_reply *reply = &request->reply;
	struct idem_field *fields = calloc(reply->count + 1, sizeof *fields);
	struct idem_response response = {.status = reply->status,
	                                 .body_kept =
	                                         !request->not_kept && reply->len <= settings->max_response,
	                                 .body = {reply->body, reply->len},
	                                 .fields = fields};
	int rc;

	if (fields == NULL)
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < reply->count; i++)
		if (!is_hidden(settings, reply->fields[i].field.name))
			fields[response.field_count++] = reply->fields[i].field;
	rc = give(request, &response);
	free(fields);
	return rc;
}

/* There may be room for the fact that there was a response. */
static bool
can_keep_less(struct request *request)
{
	if (request->result != IDEM_E_FULL || request->not_kept)
		return false;
	request->not_kept = true;
	return true;
}

/* ---- settling ---- */

static void
judge(struct request *request)
{
	const struct idem_mhd_reply *reply = &request->reply;
	const struct idem_evidence evidence = {.earlier_doubt = idem_mhd_attempt(reply) > 1,
	                                       .sent = true,
	                                       .claim_sent = request->claim_sent &&
	                                                     idem_call_schema_version(request->call) != 2,
	                                       .answered = reply->status != 0,
	                                       .whole = true,
	                                       .status = reply->status,
	                                       .retry_after = reply->retry_after,
	                                       .said = reply->said};

	if (reply->odd_word && !atomic_exchange(&request->mhd->odd_word_reported, true))
		idem_mhd_trouble(request->mhd,
		                 "The handler's " IDEM_OUTCOME_FIELD
		                 " is ignored: it must be executed, refused, not-executed or unknown.");
	request->judgement = idem_judge(&request->mhd->rules, &evidence);
}

static bool
is_kept(const struct request *request)
{
	return request->judgement == IDEM_JUDGED_EXECUTED || request->judgement == IDEM_JUDGED_REFUSED;
}

static int
tell_store(struct request *request)
{
	if (is_kept(request))
		return keep(request);
	if (request->judgement == IDEM_JUDGED_NOT_EXECUTED)
		return request->must_not_wait ? idem_release_async(request->call, told, request)
		                              : idem_release(request->call);
	return request->must_not_wait ? idem_abandon_async(request->call, told, request)
	                              : idem_abandon(request->call);
}

static enum MHD_Result
settle(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = SETTLING;
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return come_back(request, tell_store(request));
	}
	request->result = tell_store(request);
	return settled(turn);
}

/* Also after a failure of the store: whoever paid is told so. */
static enum MHD_Result
answer(struct request *request)
{
	return request->reply.status != 0 ? idem_mhd_send_reply(request) : MHD_NO;
}

/* On schema 3 a 5xx of that handler would not be kept, although its work may be committed. */
static void
report_success_without_record(const struct request *request)
{
	if (request->claim_sent && idem_call_schema_version(request->call) >= 3 &&
	    request->judgement == IDEM_JUDGED_EXECUTED &&
	    (request->reply.status / 100 == 2 || request->reply.status == 303) &&
	    !atomic_exchange(&request->mhd->no_record_reported, true))
		idem_mhd_trouble(
			request->mhd,
			"A handler took the claim and succeeded without committing idem.finish(), so it "
			"can run twice. Finish every claim, or do not call idem_mhd_claimed().");
}

/* Was its key taken over, or may it have been? */
static bool
is_stale(const struct request *request)
{
	if (request->result == IDEM_OK)
		return idem_call_verdict(request->call) == IDEM_LOST;
	return idem_call_is_lost(request->call) ||
	       (request->mhd->settings.ask != NULL && idem_call_lease_expired(request->call));
}

static enum MHD_Result
settled(const struct turn *turn)
{
	struct request *request = turn->request;

	if (is_kept(request) && can_keep_less(request))
		return settle(turn);
	if (request->result != IDEM_OK)
		idem_mhd_trouble(request->mhd,
		                 "The store failed to record a request's outcome. Idem retries until the "
		                 "lease expires; after that, the key is in doubt.");
	else if (idem_call_verdict(request->call) == IDEM_LOST)
		idem_mhd_trouble(request->mhd,
		                 "An execution ended after its key was taken over; its response is "
		                 "not kept. If this recurs, raise lease_ms.");
	else if (idem_call_verdict(request->call) == IDEM_REPLAY)
		return idem_mhd_replay(request); /* the handler has recorded it in its own transaction */
	else
		report_success_without_record(request);
	if (is_kept(request) && is_stale(request)) /* retries get the response of its successor */
		return idem_mhd_send_code(request, IDEM_PROBLEM_IN_PROGRESS);
	return answer(request);
}

/* ---- after a verdict ---- */

static enum MHD_Result
execute(const struct turn *turn)
{
	struct request *request = turn->request;

	if (!run_handler(turn))
		idem_mhd_reply_reset(&request->reply);
	if (request->call == NULL)
		return answer(request);
	judge(request);
	return settle(turn);
}

static enum MHD_Result
do_as_decided(const struct turn *turn)
{
	struct request *request = turn->request;

	switch (idem_call_verdict(request->call)) {
	case IDEM_EXECUTE:
		return execute(turn);
	case IDEM_REPLAY:
		return idem_mhd_replay(request);
	case IDEM_IN_PROGRESS:
		return idem_mhd_send_code(request, IDEM_PROBLEM_IN_PROGRESS);
	case IDEM_MISMATCH:
		return idem_mhd_send_code(request, IDEM_PROBLEM_KEY_REUSED);
	default:
		return idem_mhd_send_code(request, IDEM_PROBLEM_OUTCOME_UNKNOWN);
	}
}

/* ---- resolving a doubt ---- */

static int
tell_outcome(struct request *request)
{
	if (request->reply.status != 0)
		return keep(request);
	return request->must_not_wait ? idem_resolve_retry_async(request->call, told, request)
	                              : idem_resolve_retry(request->call);
}

/* With a reply, it was done. */
static enum MHD_Result
resolve(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = RESOLVING;
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return come_back(request, tell_outcome(request));
	}
	request->result = tell_outcome(request);
	return resolved(turn);
}

static enum MHD_Result
ask(const struct turn *turn)
{
	struct request *request = turn->request;
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	enum idem_outcome outcome;

	request->reply.may_queue = true;
	outcome = settings->ask(settings->ask_cls, request->connection, &request->reply);
	if (outcome != IDEM_OUTCOME_KEEP)
		idem_mhd_reply_reset(&request->reply);
	if (outcome == IDEM_OUTCOME_RELEASE || request->reply.status != 0)
		return resolve(turn);
	return idem_mhd_send_code(request, IDEM_PROBLEM_OUTCOME_UNKNOWN);
}

static enum MHD_Result
resolved(const struct turn *turn)
{
	struct request *request = turn->request;

	if (request->reply.status != 0 && can_keep_less(request))
		return resolve(turn);
	idem_mhd_reply_reset(&request->reply);
	request->not_kept = false;
	/* Never passed by unguarded: this one may have been executed. */
	return request->result == IDEM_OK ? do_as_decided(turn)
	                                  : idem_mhd_send_code(request, IDEM_PROBLEM_STORE_UNAVAILABLE);
}

/* ---- claiming ---- */

static enum MHD_Result
store_failed(const struct turn *turn)
{
	struct request *request = turn->request;
	bool key_used = request->call != NULL && idem_call_key_used(request->call);

	idem_call_free(request->call);
	request->call = NULL;
	request->reply.call = NULL;
	if (request->mhd->settings.pass_store_errors && !key_used)
		return execute(turn);
	return idem_mhd_send_code(request, IDEM_PROBLEM_STORE_UNAVAILABLE);
}

static enum MHD_Result
begin(const struct turn *turn)
{
	struct request *request = turn->request;

	request->stage = CLAIMING;
	request->result =
		idem_call_new(request->mhd->idem, &request->claim, &request->former, &request->call);
	if (request->result != IDEM_OK)
		return store_failed(turn);
	if (request->must_not_wait) {
		MHD_suspend_connection(request->connection);
		return come_back(request, idem_call_begin_async(request->call, told, request));
	}
	request->result = idem_call_begin(request->call);
	return decided(turn);
}

static enum MHD_Result
decided(const struct turn *turn)
{
	struct request *request = turn->request;

	if (request->result != IDEM_OK)
		return store_failed(turn);
	request->reply.call = request->call;
	request->reply.claim_sent = &request->claim_sent;
	idem_id_text(&request->claim.id, request->reply.id);
	if (idem_call_verdict(request->call) == IDEM_IN_DOUBT && request->mhd->settings.ask != NULL)
		return ask(turn);
	return do_as_decided(turn);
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
	/* Who asks before he sends is told at once. */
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
		return decided(&turn);
	case RESOLVING:
		return resolved(&turn);
	default:
		return settled(&turn);
	}
}
