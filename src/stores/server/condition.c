/* Tells the program that hosts a store that keys were lost, or may be lost. */
#include "store.h"

void
idem_server_store_signal_condition(const struct server_store *core, enum idem_condition condition,
                                   uint64_t value)
{
	if (core->observe != NULL)
		core->observe(core->observe_data, condition, value);
}

void
idem_server_store_signal_eviction(struct server_store *core, enum idem_eviction eviction)
{
	core->eviction.was_checked = true;
	core->eviction.value = eviction;
	idem_server_store_signal_condition(core, IDEM_CONDITION_EVICTION, eviction);
}

void
idem_server_store_report_data_lost(struct server_store *core, const char *server, const char *evidence)
{
	idem_report(&core->reporter, TROUBLE_DATA_LOST,
	            "%s: the store has lost data, and requests with earlier keys can be executed again: %s",
	            server, evidence);
	/*
	 * Request a search for keys in doubt: if a record was lost, its cell may hold the earlier lock again.
	 */
	core->index.missed = true;
	idem_server_store_signal_condition(core, IDEM_CONDITION_DATA_LOST, 1);
}

void
idem_server_store_report_server_changed(struct server_store *core, const char *server, const char *evidence)
{
	if (core->recheck.found_another)
		return; /* the recheck has reported this change already */
	idem_report(&core->reporter, TROUBLE_SERVER_CHANGED,
	            "%s: it is another server than before, and requests with earlier keys can be executed "
	            "again: %s",
	            server, evidence);
	idem_server_store_signal_condition(core, IDEM_CONDITION_SERVER_CHANGED, 1);
}
