/* Parses times.  idem/open.h declares the parser of sizes. */
#ifndef IDEM_BASE_UNITS_H
#define IDEM_BASE_UNITS_H

#include <idem/types.h>

/*
 * Parses a time such as "300ms", "2", "1h 30m" or "10y".  A number without a unit is seconds, M is 30 days
 * and y is 365.  Returns false if the text is not a time, or exceeds 2^32 - 1 days.  Callers check their own
 * range.
 */
bool idem_time_parse(const char *text, size_t len, uint64_t *ret_ms) IDEM_MUST_CHECK;

#endif
