/* The lease of an execution, as its owner sees it. Not part of the library's interface. */
#ifndef IDEM_ENGINE_GUARD_LEASE_H
#define IDEM_ENGINE_GUARD_LEASE_H

#include <stdbool.h>

#include <idem/guard.h>

/*
 * False: no other request can have taken the key over yet. The lease counts from the start of the last claim
 * or renewal that the store acknowledged, so it ends here no later than in the store.
 */
bool idem_guard_lease_is_over(const struct idem_guard *guard);

#endif
