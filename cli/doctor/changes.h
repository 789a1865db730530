/* Before a reload, tests the store and the API if their lines in the file have changed. */
#ifndef IDEM_CLI_DOCTOR_CHANGES_H
#define IDEM_CLI_DOCTOR_CHANGES_H

#include "serve/compare.h"

/*
 * Logs the findings, and adds an entry to comparison->risks for each change after which requests would fail.
 * Both configurations must have passed serve_complete().  If memory runs out, logs that and returns false.
 */
bool doctor_try_changes(const struct serve *running, const struct serve *next, struct comparison *comparison);

#endif
