/* Keeps the secrets in paths out of the report, which more people read than the log. */
#ifndef IDEM_CLI_REPORT_SECRETS_H
#define IDEM_CLI_REPORT_SECRETS_H

struct report;

/* Finds the secrets in the options and the routes, and masks them on standard output from now on. */
void report_hide_secrets(const struct report *report);

/* Returns the text as standard output will show it. */
const char *without_secrets(const char *text);
/*
 * Returns "value" with its secrets masked if "logged" contains a masked secret, so that the two strings can
 * be compared.
 */
const char *value_like(const char *logged, const char *value);

#endif
