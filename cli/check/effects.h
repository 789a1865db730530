/* Turns the numbers that --count prints into the executions of each step. */
#ifndef IDEM_CLI_CHECK_EFFECTS_H
#define IDEM_CLI_CHECK_EFFECTS_H

#include "check/options.h"

#define NOT_COUNTED (-1)

struct effects {
	const struct check_options *options;
	/* why all counts, even those already returned, prove nothing; NULL if they are reliable */
	const char *trouble;
	long long count; /* the latest */
	long long unit;  /* how much the first request raised the count */
	int owed;        /* executions that were expected and have not shown */
	bool late;       /* effects come after the response */
};

/* Takes the first count.  Returns NULL, or what is wrong with the command. */
const char *effects_begin(struct effects *effects, const struct check_options *options);
/*
 * Returns the number of executions since the last call, or NOT_COUNTED.  The arguments are the number of
 * executions to wait for (expected) and of requests sent (possible).
 */
int effects_step(struct effects *effects, int expected, int possible);
/* Makes sure that the count has come to rest. */
void effects_end(struct effects *effects);
/*
 * Returns 1 if the count has risen, 0 if not, or NOT_COUNTED.  Use it after effects_end(), for a request that
 * may raise the count by an amount other than effects->unit.
 */
int effects_any(struct effects *effects);

#endif
