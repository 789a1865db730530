/* What became of a request, as logs and metrics name it in every host. */
#ifndef IDEM_HTTP_RESULT_H
#define IDEM_HTTP_RESULT_H

#include <idem/judge.h>
#include <idem/problem.h>

/* The module's shared counters depend on these numbers. */
enum idem_result {
	IDEM_RESULT_NONE, /* no decision yet */
	IDEM_RESULT_EXECUTED,
	IDEM_RESULT_REPLAYED,
	IDEM_RESULT_IN_PROGRESS,
	IDEM_RESULT_MISMATCH,
	IDEM_RESULT_MISSING,
	IDEM_RESULT_INVALID,
	IDEM_RESULT_IN_DOUBT,
	IDEM_RESULT_RELEASED,
	IDEM_RESULT_NOT_KEPT,
	IDEM_RESULT_STORE_ERROR,
	IDEM_RESULT_BYPASS,
	IDEM_RESULT_COUNT,
};

/* Indexed by enum idem_result.  The list ends with NULL. */
extern const char *const idem_result_names[];

/* Returns the result of a request that Idem answers with this error. */
enum idem_result idem_result_of_problem(enum idem_problem_code code);

/* Returns the result of an execution with this outcome. */
enum idem_result idem_result_of_outcome(enum idem_judgement outcome);

#endif
