/* idem check: tests from outside whether an API is idempotent. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "check/clock.h"
#include "check/report.h"
#include "io/message.h"
#include "runner/command.h"

static struct check_options options;
static struct plan plan;
static struct trial trial;

static void
prepare(const struct arguments *arguments, struct argp_state *state)
{
	const char *error = terms_apply(&options.terms, &options.request);

	(void)arguments;
	if (error == NULL)
		error = plan_requests(&options, &plan);
	if (error != NULL)
		argp_error(state, "%s", error);
}

/* Reports the interruption, and raises the caught signal again, so that a calling script stops too. */
static int
end_interrupted(void)
{
	report_error(&options, trial.sent,
	             pool_printf("interrupted after %u requests; there are no verdicts", trial.sent));
	(void)fflush(NULL);
	(void)raise(clock_interrupted());
	return EXIT_NO;
}

static int
run(struct context *context)
{
	const char *error;

	(void)context;
	report_plan(&plan);
	if (!agreed(options.yes, "Send them?"))
		return EXIT_NO;
	clock_catch_signals();
	error = effects_begin(&trial.effects, &options);
	if (error == NULL && trial_send(&trial, &plan))
		return report_verdicts(&trial);
	if (clock_interrupted() != 0)
		return end_interrupted();
	report_error(&options, trial.sent, error != NULL ? error : report_first_failure(&trial));
	return error != NULL ? EXIT_USAGE : EXIT_STORE;
}

const struct command command_check = {
	.name = "check",
	.summary = "test whether an API is idempotent, with or without Idem",
	.usage = "URL",
	.help = "Tests from outside whether an HTTP API is idempotent, with or without Idem. Give it a "
		"request that succeeds, as you would to curl. It repeats that request: as a retry, as "
		"racing duplicates, after hanging up, with another body, with a missing and a malformed "
		"key, and as another caller. The requests are real, so use a test account. It asks before "
		"it sends any.\v"
		"Example:\n"
		"  idem check https://api.example.com/charges -H @credentials.txt \\\n"
		"    -H 'Content-Type: application/json' -d '{\"amount\":100}' \\\n"
		"    --count 'psql -Atc \"select count(*) from charges\"'\n\n"
		"Exits with 0 if the API passed every test that ran, 1 if it failed a test or you did not "
		"confirm, 2 for wrong arguments, 3 if even the first request failed, and 4 if no test "
		"failed but one had no clear result.",
	.own_group = check_argp,
	.own_input = &options,
	.prepare = prepare,
	.run = run,
};
