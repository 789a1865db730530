/*
 * Redirects clock_gettime() to the version in process.c.  That version has only one monotonic clock, so the
 * coarse clock is an alias.
 */
#define clock_gettime read_host_clock
#include_next <time.h>

#define CLOCK_MONOTONIC_COARSE CLOCK_MONOTONIC
