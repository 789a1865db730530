/* Makes, upgrades or prints the schema of a PostgreSQL store. */
#ifndef IDEM_SCHEMA_INIT_H
#define IDEM_SCHEMA_INIT_H

#include <stdio.h>

#include "../stores/uri.h"

struct init_options {
	const struct store_uri *uri;
	uint64_t timeout_ms;
	const char *role, *service; /* NULL: not given */
	bool upgrade, print;
	bool single_statement; /* with "print": print the SQL as one DO statement */

	FILE *out; /* gets the SQL, or what was done */
	void (*complain)(const struct init_options *options, const char *sentence);
};

/* These are also the command's exit codes. */
enum { INIT_DONE = 0, INIT_INCOMPATIBLE = 1, INIT_FAILED = 3 };

/* It blocks, and may run on any thread. */
int init_postgres(const struct init_options *options);

#endif
