/* Draws a verdict from a trial.  "Passed" and "failed" each need evidence; all else cannot be told. */
#ifndef IDEM_CLI_CHECK_JUDGE_H
#define IDEM_CLI_CHECK_JUDGE_H

#include "check/trial.h"

struct finding {
	enum verdict { PASSED, FAILED, UNTOLD, VERDICT_COUNT } verdict;
	const char *evidence;    /* fit to print */
	bool has_own_cause;      /* so the rule's fix does not apply */
	const struct step *step; /* whose key finds the requests in the API's logs */
};

struct finding judge(const struct trial *trial, enum rule rule);

/* "201", "400 (amount is required)" or "no response (...)"; fit to print. */
const char *reply_text(const struct trial *trial, const struct reply *reply);

#endif
