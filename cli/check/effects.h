/* Turns the numbers that --count prints into the executions of each step. */
#ifndef IDEM_CLI_CHECK_EFFECTS_H
#define IDEM_CLI_CHECK_EFFECTS_H

#include "check/options.h"

#define NOT_COUNTED (-1)

struct effects {
	const struct check_options *options;
	const char *trouble; /* why the numbers prove nothing, also those returned earlier; NULL: they do */
	long long count;     /* the latest */
	long long unit;      /* what the first request added */
	int owed;            /* executions that were expected and have not shown */
	bool late;           /* effects come after the response */
};

/* Takes the first count.  Returns NULL, or what is wrong with the command. */
const char *effects_begin(struct effects *effects, const struct check_options *options);
/*
 * Returns the executions since the last call, or NOT_COUNTED.  expected: how many to wait for.  possible: how
 * many requests were sent.
 */
int effects_step(struct effects *effects, int expected, int possible);
/* Makes sure that the count has come to rest. */
void effects_end(struct effects *effects);
/* After that, for a request whose effect may have another size: 1 if the count has risen, 0, or NOT_COUNTED.
 */
int effects_any(struct effects *effects);

#endif
