/*
 * Makes the replies to a host (driver.h): instructions such as PASS, Idem's own error responses, and replays.
 */
#include <stdlib.h>

#include <idem/encryption.h>

#include "../engine/doubt.h"
#include "../http/accept.h"
#include "../http/jar.h"
#include "../http/page.h"
#include "exchange.h"
#include "terms.h"

static struct idem_field
make_field(const char *name, const char *value)
{
	return (struct idem_field){idem_bytes_of(name), idem_bytes_of(value)};
}

/*
 * If the client is another Idem, writes the field that tells it the outcome.  Returns the number of fields
 * written.
 */
static size_t
tell_outer(const struct idem_exchange *exchange, enum idem_judgement outcome, struct idem_field *ret_field)
{
	if (!exchange->has_outer)
		return 0;
	*ret_field = make_field(IDEM_OUTCOME_FIELD, idem_judgement_name(outcome));
	return 1;
}

/* Writes the cookies that a form's duplicate gets, at most IDEM_JAR_MAX, and returns their number. */
static size_t
list_cookies(const struct idem_exchange *exchange, struct idem_field *ret_fields)
{
	struct idem_bytes run = idem_guard_cookies(exchange->guard);
	struct idem_field field;
	size_t count = 0;

	while (count < IDEM_JAR_MAX && idem_response_next(&run, &field))
		if (idem_http_is_valid_field(field))
			ret_fields[count++] = field;
	return count;
}

void
idem_reply_step(struct idem_exchange *exchange, enum idem_reply_type type, const char *text)
{
	exchange->route->reply(exchange, &(struct idem_reply){.type = type, .body = idem_bytes_of(text)});
}

void
idem_reply_keyless(struct idem_exchange *exchange)
{
	/*
	 * If an outer Idem guards the request, a missing key is no sign of a mistake, so the host need not
	 * report it.
	 */
	const char *reason = exchange->has_outer ? "" : "keyless";

	exchange->route->reply(
		exchange, &(struct idem_reply){.type = IDEM_REPLY_PASS, .reason = idem_bytes_of(reason)});
}

static void
release_response(struct idem_exchange *exchange)
{
	struct idem_field field;
	struct idem_reply reply = {
		.type = IDEM_REPLY_RELEASE, .status = exchange->evidence.status, .fields.all = &field};

	if (!idem_http_status_tells_outcome(exchange->route->usual_outcomes, &exchange->evidence,
	                                    exchange->outcome))
		reply.fields.count = tell_outer(exchange, exchange->outcome, &field);
	exchange->route->reply(exchange, &reply);
}

/* ---- Idem's own answers ---- */

static void
send_answer(struct idem_exchange *exchange, struct idem_reply reply, const struct idem_http_answer *answer)
{
	const struct idem_route *route = exchange->route;
	struct idem_field fields[3 + IDEM_HTTP_ANSWER_FIELDS_MAX + IDEM_JAR_MAX];
	char values[IDEM_HTTP_ANSWER_BUF_LEN + IDEM_PROBLEM_URL_MAX];
	size_t count = 0;

	fields[count++] = make_field("Content-Type",
	                             reply.problem.len > 0 ? IDEM_PAGE_MEDIA_TYPE : IDEM_PROBLEM_MEDIA_TYPE);
	fields[count++] = make_field("Content-Language", "en");
	count += tell_outer(exchange, answer->outcome, fields + count);
	count += idem_http_list_answer_fields(&route->rules, answer, route->settings.docs_url, values,
	                                      fields + count);
	if (reply.result == IDEM_RESULT_NOT_KEPT)
		count += list_cookies(exchange, fields + count);
	reply.status = answer->status;
	reply.fields = (struct idem_fields){fields, count};
	route->reply(exchange, &reply);
}

void
idem_reply_problem(struct idem_exchange *exchange, enum idem_reply_type type, struct idem_problem problem)
{
	const enum idem_http_contact contact = exchange->evidence.sent ? IDEM_HTTP_SENT
	                                       : exchange->was_asked   ? IDEM_HTTP_ASKED
	                                                               : IDEM_HTTP_UNSENT;
	struct idem_http_answer answer =
		idem_http_plan_answer(&exchange->route->rules, problem.code, contact);
	struct idem_reply reply = {.type = type,
	                           .code = idem_problem_name(problem.code),
	                           .result = idem_result_of_problem(problem.code)};
	struct idem_doubt note;
	char *json, page[IDEM_PAGE_SIZE];

	if (exchange->route->settings.host == IDEM_HOST_JOB && exchange->guard != NULL &&
	    idem_guard_verdict(exchange->guard) == IDEM_IN_DOUBT) {
		(void)idem_doubt_read(idem_guard_found(exchange->guard), 0, &note);
		if (strcmp(note.cause, IDEM_CAUSE_THREW) == 0)
			reply.reason = idem_bytes_of(note.error);
	}
	if (problem.code == IDEM_PROBLEM_OUTCOME_UNKNOWN && contact == IDEM_HTTP_ASKED)
		problem.status = idem_http_choose_doubt_status(&exchange->route->rules, exchange->ask_status);
	/* The request was cut off, but its route lets a retry finish the work. */
	if (type == IDEM_REPLY_FAIL && exchange->route->rules.in_doubt != IDEM_HTTP_DOUBT_REJECT)
		answer.invites_retry = true;
	answer.status = problem.status = problem.status != 0 ? problem.status : answer.status;
	problem.docs_url = exchange->route->settings.docs_url;
	if (idem_problem_render(&problem, &json, &reply.body.len) != IDEM_OK) {
		if (type != IDEM_REPLY_LATE)
			idem_reply_step(exchange, IDEM_REPLY_FAIL, NULL);
		return;
	}
	reply.body.data = json;
	if (idem_http_wants_page(exchange->head.fields)) {
		reply.problem = reply.body;
		reply.body = (struct idem_bytes){page, idem_http_write_page(problem.code, page)};
	}
	reply.detail =
		problem.detail.len > 0 ? problem.detail : idem_bytes_of(idem_problem_detail(problem.code));
	send_answer(exchange, reply, &answer);
	free(json);
}

void
idem_exchange_refuse(struct idem_exchange *exchange, enum idem_problem_code code, const char *detail)
{
	idem_reply_problem(exchange, IDEM_REPLY_REPLACE,
	                   (struct idem_problem){.code = code, .detail = idem_bytes_of(detail)});
}

void
idem_exchange_refuse_with(struct idem_exchange *exchange, unsigned status, struct idem_bytes json)
{
	send_answer(exchange, (struct idem_reply){.type = IDEM_REPLY_REPLACE, .body = json},
	            &(struct idem_http_answer){.status = status, .outcome = IDEM_JUDGED_NOT_EXECUTED});
}

/* ---- records ---- */

static int
decode(struct idem_exchange *exchange, struct idem_response *record)
{
	struct idem_bytes payload = idem_guard_found(exchange->guard)->payload;
	int status = idem_response_decode(payload, record);

	if (exchange->route->driver->uri->key_file == NULL && idem_payload_key_name(payload) != NULL) {
		idem_exchange_warn(exchange, IDEM_WARN_RECORD_ENCRYPTED, NULL);
	} else if (status != IDEM_OK) {
		idem_exchange_warn(exchange, IDEM_WARN_RECORD_DAMAGED, NULL);
	} else if (idem_response_has_route(record)) {
		idem_exchange_warn(exchange, IDEM_WARN_RECORD_ROUTED, NULL);
		status = IDEM_E_ROUTED;
	}
	return status;
}

static struct idem_bytes
find_recorded(const struct idem_response *record, const char *name)
{
	struct idem_bytes run = record->field_run;
	struct idem_field field;

	while (idem_response_next(&run, &field))
		if (is_same_name(field.name, idem_bytes_of(name)))
			return field.value;
	return (struct idem_bytes){0};
}

/*
 * Returns the id of the last event that the client has, if the record is an event stream.  Another Idem gets
 * all events, because it would record a partial stream as the whole response.
 */
static struct idem_bytes
find_last_event(const struct idem_exchange *exchange, const struct idem_response *record)
{
	struct idem_bytes id = find_field(exchange->head.fields, "Last-Event-ID");

	if (id.len == 0 || exchange->has_outer ||
	    !idem_ascii_is_type(find_recorded(record, "Content-Type"), "text/event-stream"))
		return (struct idem_bytes){0};
	return id;
}

/* Adapts the body of a replay to its client.  Returns whether the client gets other bytes than were recorded.
 */
static bool
adapt_body(const struct idem_exchange *exchange, const struct idem_response *record, struct idem_reply *reply)
{
	struct idem_bytes coding = find_recorded(record, "Content-Encoding"),
			  last_event = find_last_event(exchange, record);

	if (record->body.len == 0 || idem_content_coding(coding) == IDEM_CODING_PLAIN)
		return last_event.len > 0 &&
		       idem_bytes_take(&reply->body, idem_http_skip_events(record->body, last_event)).len > 0;
	if (!idem_http_unpacks_replay(exchange->head.fields, record, coding, last_event.len > 0))
		return false;
	reply->coding = coding;
	reply->last_event = last_event;
	return true;
}

/* fields has room for the record's fields and trailers, a form's cookies, and two more. */
static void
send_record(struct idem_exchange *exchange, const struct idem_response *record, struct idem_field *fields)
{
	struct idem_reply reply = {.type = IDEM_REPLY_REPLACE,
	                           .status = record->status,
	                           .reason = record->reason,
	                           .body = record->body};
	bool is_refusal = idem_cell_is_correctable(idem_guard_found(exchange->guard));
	struct idem_http_rules rules = exchange->route->rules;
	struct idem_settings unhidden;
	struct idem_bytes charset, run = idem_http_begin_replay(record, &charset);
	struct idem_field field;
	size_t count = 0;
	bool is_adapted = false;

	/* This client's own request was executed, so this is no replay: include the hidden fields. */
	if (exchange->stage == IDEM_STAGE_SETTLING) {
		rules.hidden_count = 0;
		unhidden = *rules.settings;
		unhidden.hides_sessions = false;
		rules.settings = &unhidden;
	} else {
		fields[count++] = make_field("Idempotent-Replayed", "true");
		idem_exchange_watch_replay(exchange, record->status);
		is_adapted = adapt_body(exchange, record, &reply);
	}
	while (idem_http_next_replayed(&rules, &run, &field))
		if (idem_http_is_valid_field(field) && !idem_response_field_left_out(field.name) &&
		    !(is_adapted && idem_http_describes_body(field.name)))
			fields[count++] = field;
	count += list_cookies(exchange, fields + count);
	count +=
		tell_outer(exchange, is_refusal ? IDEM_JUDGED_REFUSED : IDEM_JUDGED_EXECUTED, fields + count);
	reply.fields = (struct idem_fields){fields, count};
	reply.trailers.all = fields + count;
	for (run = record->trailer_run; idem_http_next_replayed(&rules, &run, &field);)
		if (idem_http_is_valid_field(field) && !idem_response_field_left_out(field.name))
			fields[count + reply.trailers.count++] = field;
	exchange->route->reply(exchange, &reply);
}

/*
 * Sends the contract's fixed success response instead of response-not-kept.  The sender of an event only
 * needs a 2xx.
 */
static void
send_receipt(struct idem_exchange *exchange, const struct idem_terms *terms)
{
	struct idem_field fields[2] = {{idem_bytes_of("Content-Type"), terms->receipt.type}};
	const size_t count = 1 + tell_outer(exchange, IDEM_JUDGED_EXECUTED, fields + 1);
	const struct idem_reply reply = {.type = IDEM_REPLY_REPLACE,
	                                 .status = terms->receipt.status,
	                                 .fields = {fields, count},
	                                 .body = terms->receipt.body};

	exchange->route->reply(exchange, &reply);
}

static void
replay(struct idem_exchange *exchange)
{
	const struct idem_terms *terms = exchange->route->terms;
	size_t cookies_max = idem_exchange_submit(exchange) != NULL ? IDEM_JAR_MAX : 0;
	struct idem_response record;
	struct idem_problem problem;
	struct idem_field *fields;

	if (idem_http_plan_replay(decode(exchange, &record), &record, false, &problem) !=
	    IDEM_HTTP_SEND_RECORD) {
		if (problem.code == IDEM_PROBLEM_RESPONSE_NOT_KEPT && terms != NULL &&
		    terms->receipt.status != 0)
			send_receipt(exchange, terms);
		else
			idem_reply_problem(exchange, IDEM_REPLY_REPLACE, problem);
		return;
	}
	fields = malloc((record.field_count + record.trailer_count + cookies_max + 2) * sizeof *fields);
	if (fields != NULL)
		send_record(exchange, &record, fields);
	else
		idem_reply_step(exchange, IDEM_REPLY_FAIL, NULL);
	free(fields);
}

void
idem_reply_last(struct idem_exchange *exchange, enum idem_http_step step, const struct idem_problem *problem)
{
	if (step == IDEM_HTTP_ANSWER)
		idem_reply_problem(exchange, IDEM_REPLY_REPLACE, *problem);
	else if (step == IDEM_HTTP_SEND_RECORD)
		replay(exchange);
	else if (step == IDEM_HTTP_SEND_RESPONSE && exchange->evidence.answered)
		release_response(exchange);
	else
		idem_reply_step(exchange, step == IDEM_HTTP_PASS ? IDEM_REPLY_PASS : IDEM_REPLY_FAIL, NULL);
}
