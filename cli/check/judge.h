/*
 * Draws a verdict from a trial.  PASSED and FAILED each need evidence; otherwise the verdict is UNTOLD
 * (inconclusive).
 */
#ifndef IDEM_CLI_CHECK_JUDGE_H
#define IDEM_CLI_CHECK_JUDGE_H

#include "check/trial.h"

struct finding {
	enum verdict { PASSED, FAILED, UNTOLD, VERDICT_COUNT } verdict;
	const char *evidence; /* fit to print */
	bool has_own_cause;   /* the failure has a special cause, so the rule's usual fix does not apply */
	/* the judged step; its key lets the user find the requests in the API's logs */
	const struct step *step;
};

struct finding judge(const struct trial *trial, enum rule rule);

/* "201", "429 (rate limit)" or "no response (...)"; fit to print. */
const char *reply_text(const struct trial *trial, const struct reply *reply);

#endif
