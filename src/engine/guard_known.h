/* A guard for a key that must be known already.  Not part of the library's interface. */
#ifndef IDEM_ENGINE_GUARD_KNOWN_H
#define IDEM_ENGINE_GUARD_KNOWN_H

#include <idem/guard.h>

/*
 * Call it before idem_guard_begin().  Where the guard would claim a key without a cell, it then writes
 * nothing, and its verdict is IDEM_LOST.  The key counts as used, even if the store fails.
 */
void idem_guard_require_known(struct idem_guard *guard);

#endif
