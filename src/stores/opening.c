/* Tells those who time a call how long its store has been opening. */
#include "opening.h"

#include <idem/encryption.h>

#include "server/store.h"

void
idem_store_skip_prefetch(struct idem_store *store, const struct idem_id *id)
{
	(void)store;
	(void)id;
}

/* A server's store may be in a plugin, so this uses only its data. */
uint64_t
idem_store_get_extra_ms(struct idem_store *store, uint64_t timeout_ms)
{
	const struct idem_store *inner = idem_store_unwrap(store);
	const struct server_store *core = (const struct server_store *)inner;
	uint64_t now_ms, opened_ms;

	if (inner->ops->prefetch != idem_store_skip_prefetch)
		return 0;
	now_ms = idem_server_store_read_clock_ms(core);
	opened_ms = idem_server_store_get_opening_end_ms(core);
	if (opened_ms >= now_ms)
		return timeout_ms;
	return now_ms - opened_ms < timeout_ms ? timeout_ms - (now_ms - opened_ms) : 0;
}
