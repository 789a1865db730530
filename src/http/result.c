/* The names of results.  The logs and metrics of released versions use these names. */
#include "result.h"

const char *const idem_result_names[] = {"none",        "executed", "replayed", "in_progress", "mismatch",
                                         "missing",     "invalid",  "in_doubt", "released",    "not_kept",
                                         "store_error", "bypass",   NULL};

enum idem_result
idem_result_of_problem(enum idem_problem_code code)
{
	switch (code) {
	case IDEM_PROBLEM_KEY_MISSING:
	case IDEM_PROBLEM_SCOPE_MISSING:
	case IDEM_PROBLEM_CALLER_UNAVAILABLE:
		return IDEM_RESULT_MISSING;
	case IDEM_PROBLEM_KEY_INVALID:
	case IDEM_PROBLEM_KEY_EXPIRED:
	case IDEM_PROBLEM_TOKEN_INVALID:
	case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
		return IDEM_RESULT_INVALID;
	case IDEM_PROBLEM_KEY_REUSED:
	case IDEM_PROBLEM_CALLER_CHANGED:
		return IDEM_RESULT_MISMATCH;
	case IDEM_PROBLEM_IN_PROGRESS:
		return IDEM_RESULT_IN_PROGRESS;
	case IDEM_PROBLEM_OUTCOME_UNKNOWN:
		return IDEM_RESULT_IN_DOUBT;
	case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
		return IDEM_RESULT_NOT_KEPT;
	case IDEM_PROBLEM_STORE_UNAVAILABLE:
		return IDEM_RESULT_STORE_ERROR;
	}
	return IDEM_RESULT_NONE;
}

enum idem_result
idem_result_of_outcome(enum idem_judgement outcome)
{
	switch (outcome) {
	case IDEM_JUDGED_EXECUTED:
	case IDEM_JUDGED_REFUSED:
		return IDEM_RESULT_EXECUTED;
	case IDEM_JUDGED_NOT_EXECUTED:
		return IDEM_RESULT_RELEASED;
	case IDEM_JUDGED_UNKNOWN:
		return IDEM_RESULT_IN_DOUBT;
	default:
		return IDEM_RESULT_NONE;
	}
}
