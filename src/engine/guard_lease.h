/* The lease of an execution, as its owner sees it. Not part of the library's interface. */
#ifndef IDEM_ENGINE_GUARD_LEASE_H
#define IDEM_ENGINE_GUARD_LEASE_H

#include <stdbool.h>

#include <idem/guard.h>

/*
 * While this returns false, no other request can have taken the key over.  The guard counts the lease from
 * the start of the last claim or renewal that the store acknowledged.  So the guard's deadline is never later
 * than the store's.
 */
bool idem_guard_lease_is_over(const struct idem_guard *guard);

#endif
