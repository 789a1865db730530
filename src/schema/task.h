/* Makes or prints the schema of a PostgreSQL store, for Node's native addon and for WebAssembly. */
#ifndef IDEM_SCHEMA_TASK_H
#define IDEM_SCHEMA_TASK_H

#include <stdbool.h>

struct schema_task {
	char *uri, *role; /* the role may be empty */
	bool print, upgrade, single_statement;

	bool is_done;
	char *output; /* the caller frees it; NULL: out of memory */
};

/* Runs the task, and blocks until it is done. */
void run_schema_task(struct schema_task *task);

#endif
