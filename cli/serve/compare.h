/* Compares the settings of a running gateway with those that it would load.  A function that returns false
 * has logged why. */
#ifndef IDEM_CLI_SERVE_COMPARE_H
#define IDEM_CLI_SERVE_COMPARE_H

#include "serve/serve.h"

/* Initialize it with {0}. None of its texts contains a secret. */
struct comparison {
	struct words removed, added; /* lines of idem.conf */
	struct words risks, cures;   /* each harmful change, and at the same index its remedy */
	/*
	 * true if a route's scope or key has changed, even if a "former-" setting still finds the old records
	 */
	bool changes_ids;
};

/*
 * Both configurations must have passed serve_complete(). changed_ago_ms is the time since a reload last
 * changed a scope or a key, or UINT64_MAX if that is unknown.  Call comparison_free() after a failure too.
 */
bool serve_compare(const struct serve *running, const struct serve *next, uint64_t changed_ago_ms,
                   struct comparison *ret_comparison);
void comparison_free(struct comparison *comparison);

/*
 * Describes in *text how the running gateway differs from the file.  Example: it still has "observe on", and
 * lacks "observe off".
 */
bool comparison_sum_up(const struct comparison *comparison, char **text);

/* samples.c */

bool serve_find_risks(const struct serve *running, const struct serve *next, uint64_t changed_ago_ms,
                      struct comparison *comparison);

#endif
