/* Opens and closes a server store. */
#include "store.h"

#include <stdlib.h>

#include <idem/encryption.h>

#include "retire.h"

int
idem_server_store_open(const struct protocol *protocol, const struct server_store_options *options,
                       struct idem_store **ret_store, char *why, size_t cap)
{
	struct server_store *core;
	int rc;

	(void)idem_say(why, cap, 0, "%s", "");
	if (options->loop == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a %s store needs an event loop", protocol->title);
	core = calloc(1, protocol->store_size);
	if (core == NULL)
		return IDEM_E_NOMEM;
	core->base.ops = &protocol->ops;
	core->protocol = protocol;
	core->options = *options;
	core->reporter = (struct reporter){
		.loop = options->loop, .report = options->report, .report_data = options->report_data};
	core->used_ms = idem_server_store_read_clock_ms(core);
	idem_server_store_calls_init(core);
	idem_index_init(core);
	idem_server_store_begin_opening(core);
	rc = protocol->open(core, why, cap);
	core->options.uri = NULL;
	if (rc != IDEM_OK) {
		idem_server_store_close(&core->base);
		return rc;
	}
	idem_server_store_finish_recheck(core, NULL);
	idem_server_store_watch_clocks(core);
	*ret_store = &core->base;
	return IDEM_OK;
}

void
idem_server_store_close(struct idem_store *store)
{
	struct server_store *core = (struct server_store *)store;

	/* The calls are cancelled first, so that closing their connections answers no caller. */
	idem_server_store_calls_close(core);
	idem_index_close(core);
	core->protocol->close(core);
	idem_server_store_disarm(core, &core->recheck.timer);
	idem_server_store_disarm(core, &core->awake.timer);
	idem_server_store_free_watchers(core);
	free(core);
}

int
idem_store_observe(struct idem_store *store,
                   void (*observe)(void *data, enum idem_condition condition, uint64_t value), void *data)
{
	struct idem_store *inner = idem_store_unwrap(store);
	struct server_store *core = (struct server_store *)inner;

	if (inner->ops->close != idem_server_store_close)
		return IDEM_E_INVALID;
	core->observe = observe;
	core->observe_data = data;
	if (core->eviction.was_checked)
		idem_server_store_signal_condition(core, IDEM_CONDITION_EVICTION, core->eviction.value);
	return IDEM_OK;
}

void
idem_store_retire(struct idem_store *store)
{
	struct idem_store *inner = idem_store_unwrap(store);
	struct server_store *core = (struct server_store *)inner;

	if (inner->ops->close != idem_server_store_close || core->retired)
		return;
	core->retired = true;
	idem_index_retire(core);
	if (core->protocol->retire != NULL)
		core->protocol->retire(core);
}
