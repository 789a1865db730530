/*
 * The SQLite store.  It is implemented in wasm/sqlite/, and only the packages have it, because they provide
 * the SQLite library.
 */
#ifndef IDEM_STORES_SQLITE_H
#define IDEM_STORES_SQLITE_H

#include <string.h>

#include "kinds.h"

#define IDEM_SQLITE_SCHEME "sqlite:"
#define IDEM_SQLITE_EXAMPLE "sqlite:/var/lib/myapp/idem"
#define IDEM_SQLITE_PAYLOAD_MAX ((size_t)128 << 20)

/* This function works even in a build without the SQLite store. */
static inline bool
idem_uri_is_sqlite(const char *text)
{
	return strncmp(text, IDEM_SQLITE_SCHEME, strlen(IDEM_SQLITE_SCHEME)) == 0;
}

/* kinds.h describes these. */
int idem_sqlite_open(const struct store_uri *uri, const struct store_host *host,
                     struct idem_store **ret_store, char *why, size_t cap);
int idem_sqlite_measure(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage);

#endif
