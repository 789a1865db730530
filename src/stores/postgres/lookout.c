/* Watches for a newer primary among the hosts that were down when the connections were made. */
#include "internal.h"

#define LOOK_MS 3000

static void
looked(void *data, struct reached *reached)
{
	struct postgres_store *store = data;
	bool unheard = reached->unheard || reached->conn == NULL;

	store->lookout.attempt = NULL;
	if (idem_postgres_is_older(&store->shared.newest, &reached->lineage)) {
		store->shared.newest = reached->lineage;
		idem_postgres_name_server(reached->conn, store->shared.newest_server);
	}
	PQfinish(reached->conn);
	idem_postgres_lookout_update(store, unheard, reached->refused);
}

static void
look(struct idem_timer *timer)
{
	struct postgres_store *store = CONTAINER_OF(timer, struct postgres_store, lookout.timer);

	if (idem_postgres_connect(&store->lookout.attempt, &store->shared, NULL, looked, store) != IDEM_OK)
		idem_postgres_lookout_update(store, true, false);
}

void
idem_postgres_lookout_update(struct postgres_store *store, bool unheard, bool refused)
{
	struct lookout *lookout = &store->lookout;

	for (size_t i = 0; i < store->shared.uri.connections; i++)
		idem_postgres_link_leave_older(&store->batches[i].link);
	idem_postgres_link_leave_older(&store->hints.link);
	if (!unheard || lookout->attempt != NULL || lookout->timer.armed)
		return;
	lookout->timer.fire = look;
	idem_server_store_arm(&store->shared.core, &lookout->timer, refused ? REFUSED_MAX_MS : LOOK_MS);
}

void
idem_postgres_lookout_close(struct postgres_store *store)
{
	idem_server_store_disarm(&store->shared.core, &store->lookout.timer);
	if (store->lookout.attempt != NULL)
		idem_postgres_connect_cancel(store->lookout.attempt);
}
