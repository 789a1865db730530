/*
 * Translates the URI options of other PostgreSQL and Redis clients, so that Idem accepts the URL that an
 * application already uses.
 */
#ifndef IDEM_STORES_SYNONYMS_H
#define IDEM_STORES_SYNONYMS_H

#include <idem/types.h>

/*
 * A rule that translates one URI option of another client.  The members "from" and "beside" have the form
 * "NAME=VALUE", or "NAME=" for any value.  The first matching row of a list applies.
 */
struct uri_synonym {
	const char *from;   /* NULL ends the list */
	const char *to;     /* "NAME=" keeps the value; NULL drops the option */
	const char *beside; /* NULL, or a second option that the URI must have for this rule to apply */
};

extern const struct uri_synonym idem_postgres_synonyms[], idem_redis_synonyms[];

/* Returns the row for one NAME=VALUE of the URI, or NULL. */
const struct uri_synonym *idem_synonym_find(const struct uri_synonym *rows, const char *uri,
                                            const char *option);

#endif
