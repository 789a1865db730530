/* Judges the response that a program's ask() has returned, by the setting ask_rule. */
#include <stdio.h>

#include "exchange.h"

static struct idem_evidence
read_answer(struct idem_exchange *exchange, const struct idem_recording *answer)
{
	struct idem_evidence evidence;

	idem_exchange_read_response(exchange, answer);
	evidence = exchange->evidence;
	evidence.sent = true;
	return evidence;
}

static enum idem_http_found
judge_like_gateway(struct idem_exchange *exchange, struct idem_recording *answer)
{
	unsigned own = answer->status, meant;
	struct idem_evidence evidence;
	size_t lines = 0;

	for (size_t i = 0; i < answer->fields.count; i++)
		lines += IS_NAMED(answer->fields.all[i].name, IDEM_STATUS_FIELD);
	meant = idem_http_read_answer_status(own, lines, find_field(answer->fields, IDEM_STATUS_FIELD));
	if (meant != 0 && meant != own) {
		answer->status = meant;
		answer->reason = (struct idem_bytes){0};
	}
	evidence = read_answer(exchange, answer);
	if (meant == 0 || !evidence.whole)
		return IDEM_HTTP_FOUND_DOUBT;
	return idem_http_judge_answer(&exchange->route->rules, own, &evidence);
}

/*
 * Tells whether the answer of ask() states that the attempt was not executed.  Only a 2xx or a 404 counts.
 * With another status, "not-executed" may refer to ask()'s own request, as when another Idem refuses that
 * request.
 */
static bool
denies_execution(const struct idem_evidence *evidence)
{
	return evidence->said == IDEM_JUDGED_NOT_EXECUTED && evidence->configured == IDEM_JUDGED_NONE &&
	       (evidence->status / 100 == 2 || evidence->status == 404);
}

/*
 * Tells whether the status may describe ask()'s own request instead of the earlier attempt.  That is unlikely
 * for 402 (a declined payment), 422 (a form's errors) and 303 (a result page).
 */
static bool
may_describe_lookup(const struct idem_evidence *evidence)
{
	unsigned status = evidence->status;

	return evidence->said == IDEM_JUDGED_NONE && evidence->configured == IDEM_JUDGED_NONE &&
	       (status / 100 != 2 || status == 206) && status != 303 && status != 402 && status != 422;
}

/*
 * Judges the answer of ask() like a handler's response.  A response that Idem would not record, such as a
 * 503, proves nothing about the attempt.  It is usually an error of the system that was asked.
 */
static enum idem_http_found
judge_like_handler(struct idem_exchange *exchange, const struct idem_recording *answer)
{
	struct idem_evidence evidence = read_answer(exchange, answer);
	char status[16];

	if (denies_execution(&evidence))
		return IDEM_HTTP_FOUND_DENIAL;
	/*
	 * A 404 or a 5xx usually means that ask()'s own request has failed, and is not the attempt's
	 * response.
	 */
	if (evidence.configured == IDEM_JUDGED_NONE && (evidence.status == 404 || evidence.status >= 500))
		evidence.configured = IDEM_JUDGED_UNKNOWN;
	if (!idem_http_is_kept(idem_judge(&exchange->route->rules.outcomes, &evidence)))
		return IDEM_HTTP_FOUND_DOUBT;
	if (idem_http_asks_strictly(&exchange->route->rules) && evidence.said == IDEM_JUDGED_NONE &&
	    evidence.configured == IDEM_JUDGED_NONE)
		return IDEM_HTTP_FOUND_UNPROVEN;
	if (may_describe_lookup(&evidence)) {
		(void)snprintf(status, sizeof status, "%u", evidence.status);
		idem_exchange_warn(exchange, IDEM_WARN_ASK_CONFLICT, status);
	}
	return IDEM_HTTP_FOUND_RESPONSE;
}

enum idem_http_found
idem_exchange_judge_answer(struct idem_exchange *exchange, struct idem_recording *answer)
{
	enum idem_http_found found = exchange->route->settings.asks_like_gateway
	                                     ? judge_like_gateway(exchange, answer)
	                                     : judge_like_handler(exchange, answer);
	struct idem_evidence evidence = exchange->evidence;

	evidence.sent = true;
	if (found == IDEM_HTTP_FOUND_RESPONSE)
		idem_http_admit_correction(&exchange->route->rules, exchange->guard, &evidence);
	return found;
}
