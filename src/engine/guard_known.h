/* A guard that accepts only a key that is already in the store.  Not part of the library's interface. */
#ifndef IDEM_ENGINE_GUARD_KNOWN_H
#define IDEM_ENGINE_GUARD_KNOWN_H

#include <idem/guard.h>

/*
 * Makes the guard accept only a key that is already in the store.  If the key's cell is absent, the guard
 * writes nothing, and its verdict is IDEM_LOST.  idem_guard_key_used() returns true, even if the store fails.
 * Call this before idem_guard_begin().
 */
void idem_guard_require_known(struct idem_guard *guard);

#endif
