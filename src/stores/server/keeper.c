/* The life of a store on a server. */
#include "keeper.h"

#include <stdlib.h>

int
idem_keeper_open(const struct protocol *protocol, const struct keeper_options *options,
                 struct idem_store **ret_store, char *why, size_t cap)
{
	struct keeper *keeper;
	int rc;

	(void)idem_say(why, cap, 0, "%s", "");
	if (options->loop == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a %s store needs an event loop", protocol->title);
	keeper = calloc(1, protocol->store_size);
	if (keeper == NULL)
		return IDEM_E_NOMEM;
	keeper->base.ops = &protocol->ops;
	keeper->protocol = protocol;
	keeper->options = *options;
	keeper->reporter = (struct reporter){
		.loop = options->loop, .report = options->report, .report_data = options->report_data};
	idem_keeper_calls_init(keeper);
	rc = protocol->open(keeper, why, cap);
	keeper->options.uri = NULL;
	if (rc != IDEM_OK) {
		idem_keeper_close(&keeper->base);
		return rc;
	}
	idem_keeper_rechecked(keeper, NULL);
	*ret_store = &keeper->base;
	return IDEM_OK;
}

void
idem_keeper_close(struct idem_store *store)
{
	struct keeper *keeper = (struct keeper *)store;

	idem_keeper_calls_close(keeper); /* first, so that no caller hears of the connections that end */
	keeper->protocol->close(keeper);
	idem_keeper_disarm(keeper, &keeper->recheck.timer);
	idem_keeper_ears_free(keeper);
	free(keeper);
}
