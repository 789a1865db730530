/* Tells the host of a store that keys were lost, or may be. */
#include <idem/encryption.h>

#include "keeper.h"

int
idem_store_observe(struct idem_store *store,
                   void (*observe)(void *data, enum idem_condition condition, uint64_t value), void *data)
{
	struct idem_store *inner = idem_store_unwrap(store);
	struct keeper *keeper = (struct keeper *)inner;

	if (inner->ops->close != idem_keeper_close)
		return IDEM_E_INVALID;
	keeper->observe = observe;
	keeper->observe_data = data;
	return IDEM_OK;
}

void
idem_keeper_tell(const struct keeper *keeper, enum idem_condition condition, uint64_t value)
{
	if (keeper->observe != NULL)
		keeper->observe(keeper->observe_data, condition, value);
}

void
idem_keeper_data_lost(struct keeper *keeper, const char *server, const char *evidence)
{
	idem_report(&keeper->reporter, TROUBLE_DATA_LOST,
	            "%s: the store has lost data, and requests with earlier keys can be executed again: %s",
	            server, evidence);
	idem_keeper_tell(keeper, IDEM_CONDITION_DATA_LOST, 1);
}

void
idem_keeper_server_changed(struct keeper *keeper, const char *server, const char *evidence)
{
	if (keeper->recheck.found_another)
		return; /* the connections that have moved see the same event */
	idem_report(&keeper->reporter, TROUBLE_SERVER_CHANGED,
	            "%s: it is another server than before, and requests with earlier keys can be executed "
	            "again: %s",
	            server, evidence);
	idem_keeper_tell(keeper, IDEM_CONDITION_SERVER_CHANGED, 1);
}
