/* The settings in the URI of a PostgreSQL store. */
#ifndef IDEM_STORES_POSTGRES_URI_H
#define IDEM_STORES_POSTGRES_URI_H

#include <limits.h>

#include "../server/store.h"
#include "../server/trust.h"

/* PostgreSQL's own limit to a name. */
#define SCHEMA_MAX 63

/* The default of connect_timeout for an address that is not the last, and its minimum. */
#define CONNECT_TIMEOUT_MS 2000

/*
 * Prisma's URLs have schema=public, for the application's own tables.  It means "idem" unless "public" holds
 * Idem's table, which is the only case in which it worked up to Idem 0.6.  Every role may read the catalog.
 */
#define ASK_SCHEMA                                                                                           \
	"SELECT CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_namespace n "                                    \
	"JOIN pg_catalog.pg_class c ON c.relnamespace OPERATOR(pg_catalog.=) n.oid "                         \
	"JOIN pg_catalog.pg_attribute a ON a.attrelid OPERATOR(pg_catalog.=) c.oid "                         \
	"WHERE n.nspname OPERATOR(pg_catalog.=) 'public' AND c.relname OPERATOR(pg_catalog.=) 'cells' "      \
	"AND a.attname OPERATOR(pg_catalog.=) 'retain_ms') THEN 'public' ELSE 'idem' END"

#define HOW_TO_WRITE_URI                                                                                     \
	"write postgres://USER:PASSWORD@HOST:PORT/DATABASE?OPTION=VALUE, and \"%\" as %25, \"@\" as %40, "   \
	"\"/\" as %2F, \"?\" as %3F, \"&\" as %26 and \":\" as %3A within these"

struct postgres_uri {
	char *conninfo;      /* what is libpq's, with passwords */
	size_t conninfo_len; /* of its memory: our own options were taken out of it */
	char schema[SCHEMA_MAX + 1];
	bool names_public; /* so the schema depends on the server: see ASK_SCHEMA */
	unsigned connections;
	struct host_trust trust;
	uint64_t connect_timeout_ms;  /* 0: not given */
	bool has_bad_connect_timeout; /* each attempt to connect reports that */
	char password_file[PATH_MAX]; /* "": there is none */
};

/* IDEM_OK, IDEM_E_INVALID (why), IDEM_E_NOMEM. */
int idem_postgres_uri_parse(struct postgres_uri *uri, const char *text, char *why,
                            size_t cap) IDEM_MUST_CHECK;
void idem_postgres_uri_free(struct postgres_uri *uri);
/* Returns the time for the login at one address. */
uint64_t idem_postgres_uri_get_address_ms(const struct postgres_uri *uri);

#endif
