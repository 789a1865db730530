/* What hosts can learn about the persistence of Redis.  Not part of the library's interface. */
#ifndef IDEM_STORES_REDIS_PERSISTENCE_H
#define IDEM_STORES_REDIS_PERSISTENCE_H

#include <idem/store.h>

/* Tells whether a server of an unwrapped Redis store has last said that it has no append-only file. */
bool idem_redis_is_volatile(struct idem_store *store);

#endif
