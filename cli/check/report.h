/* What idem check prints.  Nothing in it is a credential or a control character. */
#ifndef IDEM_CLI_CHECK_REPORT_H
#define IDEM_CLI_CHECK_REPORT_H

#include "check/trial.h"

/* Says what will be sent, on standard error. */
void report_plan(const struct plan *plan);
/* Prints the verdicts, and returns the exit code. */
int report_verdicts(const struct trial *trial);

/* Returns a message that says why the first request did not succeed, and what to do. */
const char *report_first_failure(const struct trial *trial);
/* Says why there are no verdicts, also as JSON if that was asked for. */
void report_error(const struct check_options *options, unsigned sent, const char *error);

#endif
