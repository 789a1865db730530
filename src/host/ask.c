/* Judges the response that a program's ask() has returned. */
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

/* Judges the answer of a package's route as a gateway judges the response to its lookup. */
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
 * Judges the answer like a handler's response.  The ask() of a job or of the adapter returns a response only
 * if the attempt was executed, so its status does not describe a lookup.
 */
static enum idem_http_found
judge_like_handler(struct idem_exchange *exchange, const struct idem_recording *answer)
{
	struct idem_evidence evidence = read_answer(exchange, answer);

	return idem_http_is_kept(idem_judge(&exchange->route->rules.outcomes, &evidence))
	               ? IDEM_HTTP_FOUND_RESPONSE
	               : IDEM_HTTP_FOUND_DOUBT;
}

enum idem_http_found
idem_exchange_judge_answer(struct idem_exchange *exchange, struct idem_recording *answer)
{
	enum idem_http_found found = idem_route_asks_like_gateway(exchange->route)
	                                     ? judge_like_gateway(exchange, answer)
	                                     : judge_like_handler(exchange, answer);
	struct idem_evidence evidence = exchange->evidence;

	evidence.sent = true;
	if (found == IDEM_HTTP_FOUND_RESPONSE)
		idem_http_admit_correction(&exchange->route->rules, exchange->guard, &evidence);
	return found;
}
