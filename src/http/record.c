/*
 * Reads the outcome of an execution from its response, and decides which parts of the response are recorded.
 */
#include <stdio.h>
#include <string.h>

#include "../engine/doubt.h"
#include "../formats/grpc.h"
#include "fields.h"

/* Reads a decimal number below INT32_MAX. */
static bool
read_grpc_status(struct idem_bytes value, unsigned *ret_status)
{
	const char *text = value.data;
	uint64_t status = 0;

	for (size_t i = 0; i < value.len; i++) {
		if (text[i] < '0' || text[i] > '9')
			return false;
		status = 10 * status + (uint64_t)(text[i] - '0');
		if (status >= INT32_MAX)
			return false;
	}
	*ret_status = (unsigned)status;
	return true;
}

/*
 * Varnish adds Retry-After to its own 503 even if the backend has timed out, so that header proves nothing.
 * Many sites hide Varnish's headers, but keep its status line.
 */
void
idem_http_note_status_line(struct idem_bytes line, struct idem_evidence *evidence)
{
	if (idem_bytes_is(line, "503 Backend fetch failed"))
		evidence->retry_after = false;
}

/*
 * The response to an event may ask for another delivery, which a replay would never handle.  So that delivery
 * runs, as it would without Idem.
 */
void
idem_http_note_unread(const struct idem_http_rules *rules, struct idem_evidence *evidence)
{
	if (rules->is_for_events && evidence->configured == IDEM_JUDGED_NONE)
		evidence->configured = IDEM_JUDGED_UNKNOWN;
}

bool
idem_http_note_field(const struct idem_http_rules *rules, struct idem_field field,
                     struct idem_evidence *evidence)
{
	if (field.value.len == 0)
		return true;
	/* Connect sends the trailers of a unary call as header fields with a prefix. */
	if (IS_NAMED(field.name, IDEM_OUTCOME_FIELD) ||
	    (rules->reads_grpc_status && IS_NAMED(field.name, "Trailer-" IDEM_OUTCOME_FIELD))) {
		enum idem_judgement word = idem_judgement_parse(field.value);

		evidence->said = idem_judgement_join(evidence->said, word);
		return word != IDEM_JUDGED_NONE;
	}
	/*
	 * Laravel's Precognition has only validated a form, whose submission may have the same key.  The
	 * request's header Precognition proves nothing, because a route without that middleware does its
	 * work.
	 */
	if (evidence->status == 204 && IS_NAMED(field.name, "Precognition-Success") &&
	    idem_bytes_is(field.value, "true"))
		evidence->said = idem_judgement_join(evidence->said, IDEM_JUDGED_NOT_EXECUTED);
	else if (IS_NAMED(field.name, "Retry-After"))
		evidence->retry_after = true;
	else if (rules->reads_grpc_status && IS_NAMED(field.name, "grpc-status"))
		evidence->grpc = read_grpc_status(field.value, &evidence->grpc_status);
	return true;
}

bool
idem_http_is_kept_redirect(const struct idem_http_rules *rules, const struct idem_evidence *evidence)
{
	return !rules->releases_redirects && (evidence->status == 307 || evidence->status == 308);
}

/*
 * A 429 counts as a failure, because a handler can pass on a provider's 429 after it has done part of its
 * work.
 */
static bool
is_failure(const struct idem_evidence *evidence)
{
	if (evidence->grpc)
		return idem_grpc_is_server_error(evidence->grpc_status) ||
		       evidence->grpc_status == 8; /* RESOURCE_EXHAUSTED */
	return evidence->status / 100 == 5 || evidence->status == 429;
}

/* A 402 is not a rejection, because a declined payment is a final result. */
static bool
is_rejection(const struct idem_evidence *evidence)
{
	if (evidence->grpc)
		return evidence->grpc_status != 0;
	return evidence->status >= 400 && evidence->status != 402;
}

void
idem_http_doubt_unfinished(const struct idem_http_rules *rules, bool is_foreign,
                           struct idem_evidence *evidence)
{
	/*
	 * A rejected retry, such as "already refunded" or a router's 404, counts as a failure.  Recording it
	 * would leave the earlier attempt's work unfinished for good.
	 */
	bool would_end_doubt =
		evidence->earlier_doubt && idem_http_is_kept(idem_judge(&rules->outcomes, evidence));
	bool has_failed = is_failure(evidence) || (is_rejection(evidence) && (is_foreign || would_end_doubt));

	if (rules->settings->is_repeatable && has_failed && evidence->configured == IDEM_JUDGED_NONE)
		evidence->configured = IDEM_JUDGED_UNKNOWN;
}

/*
 * Returns the cause of a doubt, or NULL if the response's status is the cause.  The checks have the same
 * order as in idem_judge().
 */
static const char *
find_fixed_cause(const struct idem_http_rules *rules, const struct idem_evidence *evidence,
                 const char *failure)
{
	/*
	 * The latest request to the backend has a known outcome.  So the doubt comes from an earlier attempt,
	 * or from the host's failure to record the response.
	 */
	if (idem_http_judge_last_try(rules, evidence) != IDEM_JUDGED_UNKNOWN)
		return idem_judge(&rules->outcomes, evidence) == IDEM_JUDGED_UNKNOWN
		               ? IDEM_CAUSE_EARLIER_ATTEMPT
		               : IDEM_CAUSE_GAVE_UP;
	if (evidence->said != IDEM_JUDGED_NONE)
		return IDEM_CAUSE_BACKEND_SAID;
	if (evidence->configured != IDEM_JUDGED_NONE && !rules->settings->is_repeatable &&
	    !(idem_http_doubts_errors(rules) && evidence->status / 100 == 5))
		return IDEM_CAUSE_CONFIGURED;
	return evidence->answered && evidence->whole ? NULL : failure;
}

void
idem_http_name_cause(const struct idem_http_rules *rules, const struct idem_evidence *evidence,
                     const char *failure, char *ret_cause)
{
	const char *fixed = find_fixed_cause(rules, evidence, failure);

	if (fixed != NULL)
		(void)snprintf(ret_cause, IDEM_CAUSE_SIZE, "%s", fixed);
	else if (evidence->grpc)
		(void)snprintf(ret_cause, IDEM_CAUSE_SIZE, "grpc-%u", evidence->grpc_status);
	else
		(void)snprintf(ret_cause, IDEM_CAUSE_SIZE, "status-%u", evidence->status);
}

bool
idem_http_is_rolled_back(const struct idem_http_rules *rules, const struct idem_evidence *evidence)
{
	if (!evidence->claim_sent || rules->in_doubt != IDEM_HTTP_DOUBT_RETRY)
		return false;
	if (evidence->said == IDEM_JUDGED_UNKNOWN || evidence->configured == IDEM_JUDGED_UNKNOWN)
		return false;
	return idem_judge(&rules->outcomes, evidence) == IDEM_JUDGED_UNKNOWN;
}

/*
 * A record is expected only for a success.  The only redirect that counts as a success is 303, because other
 * redirects may lead to a login page, with nothing done.
 */
bool
idem_http_expects_record(unsigned schema, const struct idem_evidence *evidence, enum idem_judgement outcome)
{
	if (schema == 0 || outcome != IDEM_JUDGED_EXECUTED)
		return false;
	return evidence->grpc ? evidence->grpc_status == 0
	                      : evidence->status / 100 == 2 || evidence->status == 303;
}

bool
idem_http_status_tells_outcome(const struct idem_judge_rules *usual, const struct idem_evidence *evidence,
                               enum idem_judgement outcome)
{
	return evidence->answered && evidence->said == IDEM_JUDGED_NONE &&
	       evidence->configured == IDEM_JUDGED_NONE && !evidence->earlier_doubt &&
	       !(evidence->claim_sent && outcome == IDEM_JUDGED_UNKNOWN) &&
	       idem_judge(usual, evidence) == outcome;
}

/*
 * rules->trace_field and IDEM_OUTCOME_FIELD are never copied from the backend's response into a record,
 * because only Idem may put them there.  In a record, IDEM_OUTCOME_FIELD holds nginx's internal redirects.
 */
bool
idem_http_is_hidden(const struct idem_http_rules *rules, struct idem_bytes name)
{
	return IS_NAMED(name, IDEM_OUTCOME_FIELD) || is_same_name(name, rules->trace_field) ||
	       is_listed_as_hidden(rules, name);
}

bool
idem_http_is_session_cookie(struct idem_bytes set_cookie)
{
	static const char *const names[] = {"sess", "sid=", "auth", "jwt"};
	const char *text = set_cookie.data;
	const char *equals = set_cookie.len > 0 ? memchr(text, '=', set_cookie.len) : NULL;
	size_t value_at = equals != NULL ? (size_t)(equals - text) + 1 : set_cookie.len;
	const struct idem_bytes name = {text, value_at};

	if (value_at == set_cookie.len || text[value_at] == ';')
		return false;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_ascii_contains(name, names[i]))
			return true;
	/* A CSRF or XSRF token is excluded: the page's script reads it, and it does not log anyone in. */
	if (idem_ascii_contains(name, "token") && !idem_ascii_contains(name, "srf"))
		return true;
	return idem_ascii_contains((struct idem_bytes){text + value_at, set_cookie.len - value_at},
	                           "httponly");
}

bool
idem_http_hides_session(const struct idem_http_rules *rules, struct idem_field field)
{
	return rules->settings->hides_sessions && IS_NAMED(field.name, "Set-Cookie") &&
	       idem_http_is_session_cookie(field.value);
}

/*
 * If the response does not fit, its fields and its body are dropped.  The record then still shows that the
 * request was executed.
 */
bool
idem_http_fit_record(struct idem_response *response, size_t *ret_head_len)
{
	if (!response->body_kept)
		response->body.len = 0;
	*ret_head_len = idem_response_head_len(response);
	if (*ret_head_len > 0)
		return true;
	response->body_kept = false;
	response->body.len = response->field_count = response->trailer_count = 0;
	*ret_head_len = idem_response_head_len(response);
	return false;
}
