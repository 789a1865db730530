/* Before a reload, tests the store and the API if their lines in the file have changed. */
#ifndef IDEM_CLI_DOCTOR_CHANGES_H
#define IDEM_CLI_DOCTOR_CHANGES_H

#include "serve/compare.h"

/*
 * Logs the findings, and adds a risk for each change after which requests would fail.  Both settings must be
 * complete.  Logs the cause and returns false if memory runs out.
 */
bool doctor_try_changes(const struct serve *running, const struct serve *next, struct comparison *comparison);

#endif
