/* Reads the system's clocks. */
#ifndef IDEM_BASE_CLOCK_H
#define IDEM_BASE_CLOCK_H

#include <stdint.h>
#include <time.h>

/* clock is one that every system has, such as CLOCK_MONOTONIC, so reading it cannot fail. */
static inline uint64_t
idem_clock_ms(clockid_t clock)
{
	struct timespec now = {0};

	(void)clock_gettime(clock, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

#endif
