/* Counts allocations down to the one that fails. */
#include "allocations.h"

#include <errno.h>

atomic_ulong allocations_left, allocations_failed;

BEFORE_SANITIZERS bool
allocation_fails(void)
{
	unsigned long left = atomic_load(&allocations_left);

	while (left > 0 && !atomic_compare_exchange_weak(&allocations_left, &left, left - 1))
		;
	if (left != 1)
		return false;
	(void)atomic_fetch_add(&allocations_failed, 1);
	errno = ENOMEM; /* the C library ends the process if a thread cannot be made for another reason */
	return true;
}
