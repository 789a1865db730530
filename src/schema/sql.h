/* schema.sql and upgrade.sql without psql: their variables and conditions are carried out here. */
#ifndef IDEM_SCHEMA_SQL_H
#define IDEM_SCHEMA_SQL_H

#include <stdbool.h>

enum schema_action {
	SCHEMA_CREATE,
	SCHEMA_UPGRADE,
	SCHEMA_GRANT, /* what gives the roles their rights, and nothing else */
};

struct schema_words {
	enum schema_action action;
	const char *schema;
	const char *gateway;   /* a role, or NULL */
	const char *service;   /* the same */
	int lock_timeout_ms;   /* 0: as the session has it */
	bool single_statement; /* one DO, which leaves a surrounding transaction open */
};

/* What any client of PostgreSQL can run; from malloc(3).  NULL: memory is short. */
char *schema_sql(const struct schema_words *words);

#endif
