/* The options of a connection, as libpq reads them from a URI and from the environment. */
#ifndef IDEM_WASM_LIBPQ_OPTIONS_H
#define IDEM_WASM_LIBPQ_OPTIONS_H

#include "../include/libpq-fe.h"

#include <idem/types.h>

#define DEFAULT_PORT "5432"

/*
 * Returns the options given to PQconnectStartParams(), completed from the environment variables.  Returns
 * NULL if memory runs out.  If the options cannot be used, it writes the reason to "why".
 */
PQconninfoOption *options_gather(const char *const *names, const char *const *values, char *why, size_t cap);

/* NULL: out of memory. */
PQconninfoOption *options_copy(const PQconninfoOption *options);

/* Returns the option's value, or "" if it is unset.  The name must be that of a known option. */
const char *options_get(const PQconninfoOption *options, const char *name);

/* Tells whether the host program's PostgreSQL driver supports the option. */
bool options_suit_driver(const char *name);

#endif
