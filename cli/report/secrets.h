/* Keeps the secrets in paths out of the report, which more people read than the log. */
#ifndef IDEM_CLI_REPORT_SECRETS_H
#define IDEM_CLI_REPORT_SECRETS_H

struct report;

/* Finds them in the options and the routes, and masks them on standard output from now on. */
void report_hide_secrets(const struct report *report);

/* Returns the text as standard output will show it. */
const char *without_secrets(const char *text);
/* Returns the value for a comparison with a logged one: masked, if that is. */
const char *value_like(const char *logged, const char *value);

#endif
