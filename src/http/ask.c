/*
 * Judges a backend's answer when Idem has asked what became of a key.  These are the gateway's rules.  For
 * other hosts, see host/ask.c.
 */
#include "../engine/guard_replace.h"
#include "../engine/value.h"
#include "rules.h"

static unsigned
parse_status(struct idem_bytes value)
{
	const char *digits = value.data;
	unsigned status = 0;

	if (value.len != 3)
		return 0;
	for (size_t i = 0; i < value.len; i++) {
		if (digits[i] < '0' || digits[i] > '9')
			return 0;
		status = 10 * status + (unsigned)(digits[i] - '0');
	}
	return status >= 200 && status <= 599 ? status : 0;
}

unsigned
idem_http_read_answer_status(unsigned status, size_t lines, struct idem_bytes value)
{
	if (status == 404)
		return status;
	if (status / 100 != 2 || status == 206 || lines > 1)
		return 0;
	return lines == 0 ? status : parse_status(value);
}

enum idem_http_found
idem_http_judge_answer(const struct idem_http_rules *rules, unsigned status, struct idem_evidence *evidence)
{
	bool is_explicit = evidence->said == IDEM_JUDGED_NOT_EXECUTED;
	enum idem_judgement outcome;

	/* A 404 is never the attempt's response.  Without a stated outcome, it suggests "not executed". */
	if (status == 404 && !is_explicit)
		evidence->said =
			evidence->said == IDEM_JUDGED_NONE ? IDEM_JUDGED_NOT_EXECUTED : IDEM_JUDGED_UNKNOWN;
	outcome = idem_judge(&rules->outcomes, evidence);
	if (outcome == IDEM_JUDGED_NOT_EXECUTED)
		return is_explicit ? IDEM_HTTP_FOUND_DENIAL : IDEM_HTTP_FOUND_NOTHING;
	if (!idem_http_is_kept(outcome))
		return IDEM_HTTP_FOUND_DOUBT;
	/*
	 * A 200 without a stated outcome is no proof, because a list endpoint or a catch-all route answers
	 * 200 for any key.
	 */
	if (idem_http_asks_strictly(rules) && evidence->said == IDEM_JUDGED_NONE)
		return IDEM_HTTP_FOUND_UNPROVEN;
	return IDEM_HTTP_FOUND_RESPONSE;
}

void
idem_http_doubt_error(const struct idem_http_rules *rules, struct idem_evidence *evidence)
{
	if (idem_http_doubts_errors(rules) && evidence->status / 100 == 5 &&
	    evidence->configured == IDEM_JUDGED_NONE &&
	    idem_http_is_kept(idem_http_judge_last_try(rules, evidence)))
		evidence->configured = IDEM_JUDGED_UNKNOWN;
}

/*
 * Admits a corrected request only if the latest response has the outcome "refused".  After any other outcome,
 * an earlier attempt stays in doubt, because that attempt may still be on its way to the backend.
 */
void
idem_http_admit_correction(const struct idem_http_rules *rules, struct idem_guard *guard,
                           struct idem_evidence *evidence)
{
	if (!idem_http_asks_strictly(rules) ||
	    idem_http_judge_last_try(rules, evidence) != IDEM_JUDGED_REFUSED ||
	    idem_judge(&rules->outcomes, evidence) == IDEM_JUDGED_UNKNOWN)
		return;
	evidence->earlier_doubt = false;
	idem_guard_mark_correctable(guard);
}

void
idem_http_doubt_respelled(const struct idem_http_rules *rules, const struct idem_guard *guard,
                          struct idem_evidence *evidence)
{
	if (!evidence->earlier_doubt || !idem_guard_is_respelled(guard) ||
	    idem_http_judge_last_try(rules, evidence) != IDEM_JUDGED_REFUSED)
		return;
	if (evidence->said != IDEM_JUDGED_NONE)
		evidence->said = IDEM_JUDGED_NOT_EXECUTED;
	else
		evidence->configured = IDEM_JUDGED_NOT_EXECUTED;
}

/*
 * Chooses a 5xx if the lookup has failed.  The usual 409 would make clients give up, although the backend may
 * soon be back.  The status is never 503, because a 503 with Retry-After tells an outer gateway that nothing
 * was executed.
 */
unsigned
idem_http_choose_doubt_status(const struct idem_http_rules *rules, unsigned status)
{
	if (!idem_http_asks_strictly(rules))
		return 0;
	if (status == 408 || status == 504)
		return 504;
	return status == 0 || status == 429 || status >= 500 ? 502 : 0;
}
