/*
 * Gives work to the connections of a store.
 *
 * One connection does it all while it keeps up, because a statement costs the server as much as a dozen
 * requests in it.  Others are opened when calls wait too long, and closed when they are idle.
 */
#include "internal.h"

/* How long a call waits for a busy connection before it takes another. */
#define OVERFLOW_MS 5

static const struct connection_user pool_user, extra_user;

static uint64_t
now_ms(const struct postgres_store *store)
{
	return idem_server_store_now_ms(&store->shared.core);
}

/* A connection is up, or may be soon. */
static bool
is_hope(const struct postgres_store *store)
{
	for (size_t i = 0; i < store->shared.uri.connections; i++) {
		const struct connection *connection = &store->batches[i].link.base;

		if (connection->state == CONNECTION_UP ||
		    (connection->state != CONNECTION_CLOSED && !connection->tried))
			return true;
	}
	return false;
}

/* ---- opening and closing ---- */

/* One after another: if many began at once, the first would come late. */
static void
open_one_more(struct postgres_store *store)
{
	struct batch *batch = store->batches;
	size_t closed = idem_postgres_count_connections(store, CONNECTION_CLOSED);

	if (closed == 0 ||
	    closed + idem_postgres_count_connections(store, CONNECTION_UP) < store->shared.uri.connections ||
	    now_ms(store) < store->no_extra_until_ms)
		return;
	while (batch->link.base.state != CONNECTION_CLOSED)
		batch++;
	batch->link.base.user = &extra_user;
	batch->link.base.broke = false;
	batch->used_ms = now_ms(store);
	idem_connection_open(&batch->link.base);
}

/* The first one that is up stays. */
static void
close_idle(struct idem_timer *timer)
{
	struct postgres_store *store = CONTAINER_OF(timer, struct postgres_store, idle);
	bool has_one = false;

	for (size_t i = 0; i < store->shared.uri.connections; i++) {
		struct batch *batch = &store->batches[i];

		if (has_one && idem_postgres_link_is_free(&batch->link) &&
		    now_ms(store) - batch->used_ms >= IDLE_MS)
			idem_connection_close(&batch->link.base);
		has_one |= batch->link.base.state == CONNECTION_UP;
	}
	if (idem_postgres_count_connections(store, CONNECTION_UP) > 1)
		idem_server_store_arm(&store->shared.core, timer, IDLE_MS / 10);
}

static void
is_up(struct connection *connection)
{
	struct batch *batch = connection->user_data;
	struct postgres_store *store = batch->store;

	connection->user = &pool_user;
	if (!store->idle.armed && idem_postgres_count_connections(store, CONNECTION_UP) > 1)
		idem_server_store_arm(&store->shared.core, &store->idle, IDLE_MS);
	idem_postgres_primary_check_update(store, batch->link.unheard, batch->link.refused);
}

/* Only the last connection keeps trying.  An extra one tries once, which also cancels its statement. */
static void
is_down(struct connection *connection)
{
	struct batch *batch = connection->user_data;
	struct postgres_store *store = batch->store;
	bool others_work = idem_postgres_count_connections(store, CONNECTION_UP) > 0;

	if (connection->user == &pool_user) {
		if (others_work)
			connection->user = &extra_user;
		else /* an extra one may have failed only because this outage had begun */
			store->no_extra_until_ms = 0;
	} else if (connection->tried) {
		if (others_work)
			store->no_extra_until_ms = now_ms(store) + REFUSED_MAX_MS;
		idem_connection_close(connection);
	}
}

static const struct connection_user pool_user = {
	.trouble = TROUBLE_SERVER, .outage = "cannot use the server:", .up = is_up, .down = is_down};
/* Of a connection that is being made while another one works: its failure is no outage. */
static const struct connection_user extra_user = {
	.trouble = TROUBLE_EXTRA,
	.outage = "cannot open an extra connection, so requests may be slower:",
	.up = is_up,
	.down = is_down};

/* ---- work ---- */

/* Calls that arrive in one turn of the loop are sent together. */
int
idem_postgres_start(struct call *call)
{
	if (!is_hope((struct postgres_store *)call->core))
		return IDEM_E_UNAVAILABLE;
	if (call->scan != NULL)
		idem_server_store_queue_first(call);
	else
		idem_server_store_queue(call);
	idem_server_store_go_on(call->core);
	return IDEM_PENDING;
}

/* For the first connection that is up and for any other, in the order of the pool.  False: nothing more is
 * to be sent now. */
static bool
is_due(struct postgres_store *store, bool for_first)
{
	struct server_store *core = &store->shared.core;
	const struct call *call = TAILQ_FIRST(&core->waiting);
	uint64_t due_ms;

	if (call == NULL)
		return false;
	due_ms = call->until_ms - core->options.timeout_ms + OVERFLOW_MS;
	if (for_first || due_ms <= now_ms(store))
		return true;
	if (!store->overflow.armed)
		idem_server_store_arm(core, &store->overflow, due_ms - now_ms(store));
	return false;
}

static void
send_waiting(struct postgres_store *store)
{
	bool for_first = true;

	for (size_t i = 0; i < store->shared.uri.connections && is_due(store, for_first); i++) {
		struct batch *batch = &store->batches[i];

		for_first &= batch->link.base.state != CONNECTION_UP;
		if (!idem_postgres_link_is_free(&batch->link))
			continue;
		batch->used_ms = now_ms(store);
		if (TAILQ_FIRST(&store->shared.core.waiting)->scan != NULL)
			idem_postgres_page_go(batch);
		else
			idem_postgres_batch_go(batch);
	}
	if (is_due(store, false))
		open_one_more(store);
}

void
idem_postgres_take_turn(struct server_store *core)
{
	struct postgres_store *store = (struct postgres_store *)core;
	struct call *call;

	send_waiting(store);
	/* This loop ends: without hope, no new call enters the queue. */
	while (!is_hope(store) && (call = idem_server_store_take(core)) != NULL)
		idem_server_store_finish(call, IDEM_E_UNAVAILABLE);
}

static void
overflow(struct idem_timer *timer)
{
	send_waiting(CONTAINER_OF(timer, struct postgres_store, overflow));
}

static void
is_idle(struct link *link)
{
	struct batch *batch = link->base.user_data;
	struct postgres_store *store = batch->store;

	/* These are seldom due, and must not wait until there is nothing else to do. */
	idem_postgres_recheck_go(link);
	if (idem_postgres_link_is_free(link))
		idem_postgres_hints_go(&store->hints, batch);
	if (idem_postgres_link_is_free(link) && now_ms(store) >= store->shared.survey.next_ms)
		idem_postgres_survey_go(link);
	if (idem_postgres_link_is_free(link))
		idem_postgres_sweep_go(&store->sweep, batch);
	send_waiting(store);
}

/* ---- for the store ---- */

void
idem_postgres_pool_open(struct postgres_store *store)
{
	for (size_t i = 0; i < store->shared.uri.connections; i++) {
		struct batch *batch = &store->batches[i];

		batch->store = store;
		idem_postgres_link_init(&batch->link, &store->shared, &pool_user, batch);
		batch->link.greeted = idem_postgres_survey_go;
		batch->link.idle = is_idle;
	}
	store->overflow.fire = overflow;
	store->idle.fire = close_idle;
	idem_connection_open(&store->batches[0].link.base);
}

void
idem_postgres_pool_close(struct postgres_store *store)
{
	idem_server_store_disarm(&store->shared.core, &store->overflow);
	idem_server_store_disarm(&store->shared.core, &store->idle);
	for (size_t i = 0; i < store->shared.uri.connections; i++) {
		idem_connection_close(&store->batches[i].link.base);
		for (size_t j = 0; j < COLUMNS; j++)
			idem_postgres_column_end(&store->batches[i].columns[j], false);
	}
}
