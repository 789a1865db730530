/* The URI parsers of two stores, whose private headers cannot stand in one file. */
#ifndef IDEM_FUZZ_URIS_H
#define IDEM_FUZZ_URIS_H

#include <stdbool.h>
#include <stddef.h>

/* False: why says why not. */
bool parses_as_redis(const char *text, char *why, size_t cap);
bool parses_as_postgres(const char *text, char *why, size_t cap);

#endif
