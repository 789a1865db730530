/* Turns the numbers that --count prints into the executions of each step. */
#include "check/effects.h"

#include "check/clock.h"
#include "check/count.h"

/* The pause before reading the count, so that unexpected effects have time to appear. */
#define QUIET_MS 30

static const char unsteady[] = "something else changed the count: stop other traffic, or raise --settle";

static bool
read_count(struct effects *effects)
{
	const struct check_options *options = effects->options;
	const char *error = count_run(options->count_command, options->transport.timeout_ms, &effects->count);

	if (error != NULL)
		effects->trouble = pool_printf("the command of --count %s", error);
	return error == NULL;
}

const char *
effects_begin(struct effects *effects, const struct check_options *options)
{
	*effects = (struct effects){.options = options};
	if (options->count_command == NULL) {
		effects->trouble =
			"equal responses do not prove one execution: add --count COMMAND, which prints "
			"the number of effects";
		return NULL;
	}
	return read_count(effects) ? NULL : effects->trouble;
}

static bool
await(struct effects *effects, long long wanted)
{
	uint64_t deadline_ms = clock_ms() + effects->options->settle_ms, pause_ms = QUIET_MS;

	for (uint64_t now_ms; read_count(effects) && clock_interrupted() == 0; pause_ms *= 2) {
		now_ms = clock_ms();
		if (effects->count >= wanted || now_ms >= deadline_ms) {
			effects->late |= effects->count >= wanted && pause_ms > QUIET_MS;
			return true;
		}
		clock_sleep(pause_ms < deadline_ms - now_ms ? pause_ms : deadline_ms - now_ms);
	}
	return false;
}

int
effects_step(struct effects *effects, int expected, int possible)
{
	uint64_t start_ms = clock_ms(), settle_ms = effects->options->settle_ms, waited_ms;
	long long before = effects->count, added, excess;

	if (effects->trouble != NULL ||
	    (expected > 0 && !await(effects, before + expected * (effects->unit > 0 ? effects->unit : 1))))
		return NOT_COUNTED;
	waited_ms = clock_ms() - start_ms;
	clock_sleep(effects->late && waited_ms < settle_ms ? settle_ms - waited_ms : QUIET_MS);
	if (!read_count(effects))
		return NOT_COUNTED;
	added = effects->count - before;
	if (effects->unit == 0 && added <= 0) {
		effects->trouble =
			"the first request did not raise the count: correct --count, or raise --settle";
		return NOT_COUNTED;
	}
	if (effects->unit == 0)
		effects->unit = added;
	excess = added / effects->unit - expected;
	/*
	 * Distrust the count if the change is impossible, or if the excess could be a late effect of an
	 * earlier step.
	 */
	if (added < 0 || added % effects->unit != 0 || added / effects->unit > possible ||
	    (excess > 0 && excess <= effects->owed)) {
		effects->trouble = unsteady;
		return NOT_COUNTED;
	}
	effects->owed += excess < 0 ? (int)-excess : 0;
	return (int)(added / effects->unit);
}

void
effects_end(struct effects *effects)
{
	long long before = effects->count;

	if (effects->trouble != NULL)
		return;
	clock_sleep(effects->options->settle_ms);
	if (read_count(effects) && effects->count != before)
		effects->trouble = unsteady;
}

int
effects_any(struct effects *effects)
{
	long long before = effects->count;

	if (effects->trouble != NULL)
		return NOT_COUNTED;
	clock_sleep(effects->late ? effects->options->settle_ms : QUIET_MS);
	return read_count(effects) ? effects->count > before : NOT_COUNTED;
}
