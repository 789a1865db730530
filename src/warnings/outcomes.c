/* Warns of responses for which the default outcome is probably wrong for this backend. */
#include <stdio.h>

#include "../http/events.h"
#include "../http/fields.h"
#include "../http/submit.h"
#include "detect.h"

/*
 * A route warns after this many replayed errors, so that one client's retries of a real failure raise no
 * warning.
 */
#define REPLAYED_ERRORS_MIN 10

#define SAME_ANSWERS_MIN 3

static void
warn(const struct idem_facts *facts, enum idem_warning warning)
{
	facts->warn(facts->request, warning, (struct idem_bytes){0});
}

static bool
has_field(const struct idem_facts *facts, const char *name)
{
	return find_field(facts->response_fields, name).data != NULL;
}

void
idem_detect_outcome(const struct idem_facts *facts, const struct idem_evidence *evidence)
{
	unsigned status = evidence->status;
	enum idem_judgement outcome;

	if (evidence->claim_sent && idem_http_is_kept_redirect(facts->rules, evidence) &&
	    evidence->configured == IDEM_JUDGED_EXECUTED)
		warn(facts, IDEM_WARN_REDIRECT_COMMITTED);
	if (evidence->said != IDEM_JUDGED_NONE || evidence->configured != IDEM_JUDGED_NONE)
		return;
	outcome = idem_judge(&facts->rules->outcomes, evidence);
	if (status == 503 && outcome == IDEM_JUDGED_NOT_EXECUTED && evidence->retry_after &&
	    !evidence->claim_sent && (has_field(facts, "Via") || has_field(facts, "X-Varnish")))
		warn(facts, IDEM_WARN_PROXY_RELEASED);
	else if (status == 409 && idem_http_is_kept(outcome) && evidence->earlier_doubt &&
	         !evidence->claim_sent)
		warn(facts, IDEM_WARN_CONFLICT_RECORDED);
	else if (status / 100 == 2 && idem_http_is_kept(outcome) && idem_detector_samples(facts->detector) &&
	         idem_http_only_checks_form(facts->list_fields(facts->request)))
		warn(facts, IDEM_WARN_VALIDATION_RECORDED);
	else if (status == 403 && facts->follows_login)
		warn(facts, IDEM_WARN_CHECK_AFTER_GUARD);
}

/*
 * Judges the status in the record that the backend has committed.  "evidence" describes the HTTP response
 * instead, which may be missing or differ from the record.
 */
void
idem_detect_commit(const struct idem_facts *facts, const struct idem_evidence *evidence)
{
	struct idem_evidence committed = {.sent = true, .answered = true, .whole = true};
	struct idem_response record;
	enum idem_judgement stated;

	if (idem_response_decode(idem_guard_found(facts->guard)->payload, &record) != IDEM_OK)
		return;
	committed.status = record.status;
	if (evidence->status == record.status) {
		committed.said = evidence->said;
		committed.configured = evidence->configured;
	}
	stated = committed.said != IDEM_JUDGED_NONE ? committed.said : committed.configured;
	if (facts->rules->is_for_events) {
		if (stated == IDEM_JUDGED_NOT_EXECUTED ||
		    (record.status >= IDEM_HTTP_EVENT_FAILS_FROM &&
		     !idem_http_is_kept(idem_judge(&facts->rules->outcomes, &committed))))
			warn(facts, IDEM_WARN_REJECTION_COMMITTED);
	} else if (stated == IDEM_JUDGED_NOT_EXECUTED) {
		warn(facts, IDEM_WARN_RELEASE_COMMITTED);
	}
}

void
idem_detect_replay(const struct idem_facts *facts)
{
	char status[16];

	if ((facts->status != 404 && facts->status < 500) ||
	    ++facts->detector->signs->replayed_errors != REPLAYED_ERRORS_MIN)
		return;
	(void)snprintf(status, sizeof status, "%u", facts->status);
	facts->warn(facts->request, IDEM_WARN_ERRORS_REPLAYED, idem_bytes_of(status));
}

void
idem_detect_answer(const struct idem_facts *facts, enum idem_judgement outcome, struct idem_bytes body)
{
	struct idem_route_signs *signs = facts->detector->signs;
	unsigned long digest = (unsigned long)idem_bytes_mix(outcome, body) | 1, last;

	if (outcome == IDEM_JUDGED_UNKNOWN)
		return;
	last = atomic_exchange(&signs->last_answer, digest);
	if (!idem_http_is_kept(outcome) || (last != 0 && last != digest))
		signs->same_answers =
			SAME_ANSWERS_MIN; /* the lookup works, so skip past the count that gives a warning */
	else if (++signs->same_answers == SAME_ANSWERS_MIN)
		warn(facts, IDEM_WARN_ASK_CONSTANT);
}

bool
idem_lacks_retry_after(const struct idem_http_rules *rules, const struct idem_evidence *evidence)
{
	struct idem_evidence with_header = *evidence;

	with_header.retry_after = true;
	return evidence->status == 503 && !evidence->retry_after &&
	       idem_judge(&rules->outcomes, &with_header) == IDEM_JUDGED_NOT_EXECUTED;
}
