/* schema.sql without psql: its variables and conditions are carried out here. */
#ifndef IDEM_SCHEMA_SQL_H
#define IDEM_SCHEMA_SQL_H

#include <stdbool.h>

struct schema_words {
	const char *schema;
	const char *gateway;  /* a role, or NULL */
	const char *service;  /* the same */
	bool rights_only;     /* what gives the roles their rights, and nothing else */
	unsigned has_extras;  /* for rights_only: EXTRA_FAST_PATH and its like */
	unsigned extras_only; /* what adds these, and nothing else */
	int from_version;     /* only what leads on from this version; 0: a new schema */
	int to_version;
	int lock_timeout_ms; /* for a part of the schema; 0: as the session has it */

	bool single_statement; /* one DO, which leaves a surrounding transaction open */
	int oldest_version;    /* for single_statement: it refuses an older schema */
};

/* What any client of PostgreSQL can run; from malloc(3).  NULL: memory is short. */
char *schema_sql(const struct schema_words *words);

#endif
