/* Gives work to the connections of a store. */
#include "layout.h"

/* A connection is up, or may be soon. */
static bool
is_hope(const struct postgres_store *store)
{
	for (size_t i = 0; i < store->open_count; i++)
		if (store->batches[i].link.base.state == CONNECTION_UP || !store->batches[i].link.base.tried)
			return true;
	return false;
}

size_t
idem_postgres_connections_up(const struct postgres_store *store)
{
	size_t count = 0;

	for (size_t i = 0; i < store->open_count; i++)
		count += store->batches[i].link.base.state == CONNECTION_UP;
	return count;
}

/* One after another: if many began at once, the first would come late. */
static void
open_one_more(struct postgres_store *store)
{
	if (idem_postgres_connections_up(store) == store->open_count &&
	    store->open_count < store->hub.uri.connections)
		idem_connection_open(&store->batches[store->open_count++].link.base);
}

/* Calls that arrive in one turn of the loop are sent together. */
int
idem_postgres_start(struct call *call)
{
	if (!is_hope((struct postgres_store *)call->keeper))
		return IDEM_E_UNAVAILABLE;
	if (call->scan != NULL)
		idem_keeper_queue_first(call);
	else
		idem_keeper_queue(call);
	idem_keeper_go_on(call->keeper);
	return IDEM_PENDING;
}

static void
send_waiting(struct batch *batch)
{
	const struct call *first = TAILQ_FIRST(&batch->store->hub.keeper.waiting);

	if (first == NULL || !idem_postgres_link_is_free(&batch->link))
		return;
	if (first->scan != NULL)
		idem_postgres_page_go(batch);
	else
		idem_postgres_batch_go(batch);
}

void
idem_postgres_take_turn(struct keeper *keeper)
{
	struct postgres_store *store = (struct postgres_store *)keeper;
	struct call *call;

	for (size_t i = 0; i < store->open_count; i++)
		send_waiting(&store->batches[i]);
	if (!TAILQ_EMPTY(&keeper->waiting))
		open_one_more(store);
	/* This loop ends: without hope, no new call enters the queue. */
	while (!is_hope(store) && (call = idem_keeper_take(keeper)) != NULL)
		idem_keeper_finish(call, IDEM_E_UNAVAILABLE);
}

static void
is_idle(struct link *link)
{
	struct batch *batch = link->base.user_data;

	/* These are seldom due, and must not wait until there is nothing else to do. */
	idem_postgres_hints_go(&batch->store->hints, batch);
	if (idem_postgres_link_is_free(link))
		idem_postgres_sweep_go(&batch->store->sweep, batch);
	send_waiting(batch);
}

static void
is_up(struct connection *connection)
{
	struct batch *batch = connection->user_data;

	idem_postgres_lookout_update(batch->store, batch->link.unheard);
}

static const struct connection_user pool_user = {
	.trouble = TROUBLE_SERVER, .outage = "cannot use the server:", .up = is_up};

void
idem_postgres_pool_open(struct postgres_store *store)
{
	for (size_t i = 0; i < store->hub.uri.connections; i++) {
		struct batch *batch = &store->batches[i];

		batch->store = store;
		idem_postgres_link_init(&batch->link, &store->hub, &pool_user, batch);
		batch->link.idle = is_idle;
	}
	open_one_more(store);
}

void
idem_postgres_pool_close(struct postgres_store *store)
{
	for (size_t i = 0; i < store->open_count; i++) {
		idem_connection_close(&store->batches[i].link.base);
		for (size_t j = 0; j < COLUMNS; j++)
			idem_postgres_column_end(&store->batches[i].columns[j], false);
	}
}
