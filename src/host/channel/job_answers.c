/* Turns a job's final reply into the result or the error message that the job's caller gets. */
#include <stdio.h>

#include "../../base/utf8.h"
#include "../exchange.h"
#include "parts.h"

/* The details of problems, worded for jobs.  The usual details are advice for an HTTP client. */
static const char *const job_details[IDEM_PROBLEM_COUNT] = {
	[IDEM_PROBLEM_KEY_MISSING] = "A job needs a key, such as the id of the message.",
	[IDEM_PROBLEM_SCOPE_MISSING] = "A job needs a scope, such as the name of the queue.",
	[IDEM_PROBLEM_KEY_REUSED] =
		"The job's key was used before with another input. If this is different work, give it its "
		"own key. If it is the same work, limit the job's input to what stays the same in every "
		"delivery. That helps only new keys: keys used before the change then get this error until "
		"their ttl ends.",
	[IDEM_PROBLEM_IN_PROGRESS] =
		"Another call still has the job's key. Keep the queue's message, and deliver it again later. "
		"To wait longer for that call's result, raise the option {option_wait}.",
	[IDEM_PROBLEM_OUTCOME_UNKNOWN] = "A run of the job has no known result, and may have had an effect. "
					 "Check that, and {resolve}.",
	[IDEM_PROBLEM_RESPONSE_NOT_KEPT] =
		"The job is done, but its result cannot be replayed. Do not run the job with a new key. "
		"For later keys, return only what JSON can hold. If the result was too large, return less, "
		"or raise the option {option_max_response}.",
};

static void
write_text(struct job_answer *answer, const char *text)
{
	idem_wire_write_raw(&answer->message, text, strlen(text));
}

/* Writes the text, and replaces each {name} in it with a phrase for the route's programming language. */
static void
write_advice(struct job_answer *answer, const struct idem_route *route, const char *text)
{
	char advice[512];

	idem_language_spell(route->language, text, advice, sizeof advice);
	write_text(answer, advice);
}

static void
begin_error(struct job_answer *answer, const char *code, const char *text)
{
	answer->kind = IDEM_ANSWER_ERROR;
	answer->fields[answer->field_count++] =
		(struct idem_field){idem_bytes_of("code"), idem_bytes_of(code)};
	write_text(answer, text);
}

/* Writes text for use between quotes, so that a label cannot forge a line of a log. */
static void
write_quoted(struct job_answer *answer, struct idem_bytes text)
{
	while (text.len > 0) {
		struct idem_character character = idem_utf8_read(text);
		struct idem_bytes bytes = idem_bytes_take(&text, character.len);
		char escape[sizeof "\\u12345678"];

		if (!idem_is_printable(character)) {
			(void)snprintf(escape, sizeof escape, "\\u%04x", (unsigned)character.code);
			bytes = idem_bytes_of(escape);
		} else if (character.code == '"' || character.code == '\\') {
			write_text(answer, "\\");
		}
		idem_wire_write_raw(&answer->message, bytes.data, bytes.len);
	}
}

static void
explain_throw(const struct channel_exchange *exchange, const struct idem_reply *reply,
              struct job_answer *answer)
{
	begin_error(answer, reply->code, "The job \"");
	answer->fields[answer->field_count++] = (struct idem_field){idem_bytes_of("thrown"), reply->reason};
	write_quoted(answer, exchange->label.data != NULL ? exchange->label : exchange->key.bytes);
	if (exchange->label.data == NULL && exchange->operation.bytes.len > 0) {
		write_text(answer, " ");
		write_quoted(answer, exchange->operation.bytes);
	}
	write_text(answer, "\" threw ");
	idem_wire_write_raw(&answer->message, reply->reason.data, reply->reason.len);
	write_advice(answer, exchange->base.route,
	             " earlier, and may have had an effect. Check that, and {resolve}. If that "
	             "error means that nothing was done, {mark_harmless}.");
}

static void
explain_problem(const struct idem_route *route, const struct idem_reply *reply, struct job_answer *answer)
{
	begin_error(answer, reply->code, "");
	for (enum idem_problem_code code = 0; code < IDEM_PROBLEM_COUNT; code++) {
		if (job_details[code] != NULL && strcmp(reply->code, idem_problem_name(code)) == 0) {
			write_advice(answer, route, job_details[code]);
			return;
		}
	}
	idem_wire_write_raw(&answer->message, reply->detail.data, reply->detail.len);
}

static void
explain_failure(const struct channel_exchange *exchange, struct job_answer *answer)
{
	if (!exchange->base.evidence.sent)
		begin_error(answer, "store-unavailable",
		            "Idem was closed or has run out of memory, so the job was not executed.");
	else if (idem_job_has_transaction(exchange->base.route) ||
	         exchange->base.route->settings.is_repeatable)
		begin_error(answer, "in-progress",
		            "The job has exceeded its timeout, or Idem was closed. Deliver it again.");
	else
		begin_error(answer, "outcome-unknown",
		            "The job has exceeded its timeout, or Idem was closed or has run out of memory. "
		            "The job may have had an effect.");
}

static void
read_record(const struct idem_reply *reply, struct job_answer *answer)
{
	enum idem_job_result kind = idem_job_read_record(reply);
	char text[64];

	answer->kind = kind == IDEM_JOB_BYTES ? IDEM_ANSWER_BYTES : IDEM_ANSWER_JSON;
	if (kind != IDEM_JOB_FAILED)
		return;
	(void)snprintf(text, sizeof text, "The job's key was resolved with the status %u.", reply->status);
	begin_error(answer, "job-failed", text);
}

/* If the job refuses retries of a key in doubt, adds advice on how to avoid the next doubt. */
static void
offer_choice(const struct idem_route *route, struct job_answer *answer)
{
	if (route->rules.in_doubt != IDEM_HTTP_DOUBT_REJECT ||
	    !idem_bytes_is(answer->fields[0].value, idem_problem_name(IDEM_PROBLEM_OUTCOME_UNKNOWN)))
		return;
	write_advice(answer, route,
	             " To let retries finish such a job, resolve its keys in doubt, and then choose by what "
	             "it does. If it writes database rows, use {protect_row}. If it sends a mail, or calls a "
	             "provider with that provider's own idempotency key, use the option {repeatable}. If it "
	             "moves money without such a key, keep this default.");
}

/*
 * Tells whether the caller gets the error that the job threw.  In a transaction, a stored record takes
 * precedence over the error, because a commit can succeed although its confirmation is lost.
 */
static bool
keeps_own_error(const struct channel_exchange *exchange, const struct idem_reply *reply)
{
	const struct idem_route *route = exchange->base.route;

	return exchange->has_thrown && (!idem_job_has_transaction(route) || reply->code != NULL ||
	                                (route->settings.is_repeatable && !exchange->base.evidence.recorded));
}

struct job_answer
idem_channel_answer_job(const struct channel_exchange *exchange, const struct idem_reply *reply,
                        const char *id)
{
	struct job_answer answer = {0};

	if (reply->type == IDEM_REPLY_RELEASE || keeps_own_error(exchange, reply))
		answer.kind = IDEM_ANSWER_OWN;
	else if (reply->code != NULL && reply->reason.len > 0)
		explain_throw(exchange, reply, &answer);
	else if (reply->code != NULL)
		explain_problem(exchange->base.route, reply, &answer);
	else if (reply->type == IDEM_REPLY_FAIL)
		explain_failure(exchange, &answer);
	else
		read_record(reply, &answer);
	/* A job has no route if memory was too short for it. */
	if (answer.kind == IDEM_ANSWER_ERROR && exchange->base.route != nullptr)
		offer_choice(exchange->base.route, &answer);
	if (answer.kind == IDEM_ANSWER_ERROR && id[0] != '\0') {
		write_text(&answer, " The key's id is ");
		write_text(&answer, id);
		write_text(&answer, ".");
	}
	return answer;
}
