/* Tells the hosting program whether Redis persists its data.  Not part of the library's interface. */
#ifndef IDEM_STORES_REDIS_PERSISTENCE_H
#define IDEM_STORES_REDIS_PERSISTENCE_H

#include <idem/store.h>

/*
 * Tells whether a server had no append-only file at its last INFO.  Pass the Redis store without its
 * encryption wrapper.
 */
bool idem_redis_is_volatile(struct idem_store *store);

#endif
