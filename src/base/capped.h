/* Sums that stop at their limit, for times that may mean "never". */
#ifndef IDEM_BASE_CAPPED_H
#define IDEM_BASE_CAPPED_H

#include <stdckdint.h>
#include <stdint.h>

/* Returns a + b, or UINT64_MAX if that overflows. */
static inline uint64_t
idem_add_capped(uint64_t a, uint64_t b)
{
	uint64_t sum;

	return ckd_add(&sum, a, b) ? UINT64_MAX : sum;
}

#endif
