/* Lets one chosen allocation fail.  Link with failing_allocations (meson.build). */
#ifndef IDEM_TEST_ALLOCATIONS_H
#define IDEM_TEST_ALLOCATIONS_H

#include <stdatomic.h>
#include <stdbool.h>

/* Counts down to the allocation that fails, over all threads.  0: none fails. */
extern atomic_ulong allocations_left;
extern atomic_ulong allocations_failed;

/* Marks a function that is called before a sanitizer has started. */
#define BEFORE_SANITIZERS __attribute__((no_sanitize("address", "undefined", "thread")))

/* Counts one allocation, and tells whether it must fail. */
BEFORE_SANITIZERS bool allocation_fails(void);

#endif
