/* Sends the requests of a plan, and records what happened.  judge.h draws the conclusions. */
#ifndef IDEM_CLI_CHECK_TRIAL_H
#define IDEM_CLI_CHECK_TRIAL_H

#include "check/compare.h"
#include "check/effects.h"
#include "check/plan.h"

/* One key, sent once or several times. */
struct step {
	const char *key;
	const char *operation; /* another key, whose value of {{unique}} this step uses; or NULL */
	size_t count;          /* of the replies; 0: the step was not taken */
	struct reply replies[RACERS];
	int executions; /* or NOT_COUNTED */
	bool stale_id;  /* a JSON-RPC response had the id of another call */
};

/*
 * The two steps for a variant of the request: with the first key, and then with a new key, which shows
 * whether the variant itself is valid.
 */
struct variant {
	struct step reused, fresh;
};

struct trial {
	const struct plan *plan;
	struct effects effects;
	struct baseline baseline;
	unsigned sent, spare;
	const char *date; /* when the trial began, as an HTTP date */
	bool fixed_key;   /* a new key was refused, so the trial uses the pasted key, which may be signed */

	struct step first, second, retry, renewed, missing, malformed, race;
	struct variant anonymous, other_caller, other_body;
	struct step hang_up, after_hang_up;
	uint64_t hang_up_ms;
};

/*
 * Sends at most plan->limit requests, after effects_begin() on the trial's effects.  False: the first request
 * did not succeed, or a signal has arrived.
 */
bool trial_send(struct trial *trial, const struct plan *plan);

/* Returns how many executions --count has proved for the step, or NOT_COUNTED. */
int trial_executions(const struct trial *trial, const struct step *step);

#endif
