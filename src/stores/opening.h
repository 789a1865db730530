/*
 * A store on a server is opening until its first connection works, or until connect_timeout has passed.  That
 * time does not count against the timeout of its calls.  Not part of the library's interface.
 */
#ifndef IDEM_STORES_OPENING_H
#define IDEM_STORES_OPENING_H

#include <idem/store.h>

#include "../base/private.h"

/*
 * Returns how much longer a caller must wait for a pending call, although timeout_ms has passed since the
 * call began.  The caller asks again after that time, and gives up at 0.  It takes any store.
 */
uint64_t idem_store_get_extra_ms(struct idem_store *store, uint64_t timeout_ms);

/*
 * Does nothing.  As a store's prefetch(), it marks a struct server_store: the public struct idem_store_ops
 * cannot grow, and a user's store may have any name.
 */
IDEM_PRIVATE_API void idem_store_skip_prefetch(struct idem_store *store, const struct idem_id *id);

#endif
