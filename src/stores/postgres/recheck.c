/*
 * Compares the server of a new connection with that of each open one (../server/recheck.c).
 *
 * The time at which a server started tells it from all others, even from a restored copy with the same
 * system identifier, and even if that identifier is hidden.
 */
#include <string.h>

#include "layout.h"

static bool
differ(const struct lineage *one, const struct lineage *other)
{
	if (one->started[0] != '\0' && other->started[0] != '\0')
		return strcmp(one->started, other->started) != 0;
	return one->timeline > 0 && other->timeline > 0 &&
	       (one->system != other->system || one->timeline != other->timeline);
}

/*
 * A promoted standby is no other server.  Nor need it be one behind a pooler, whose connections outlast a
 * restart.  After the move, the new link reports another system identifier, and the survey lost data.
 */
static void
compare(struct link *link, const struct reached *reached, const char *server)
{
	bool was_promoted = idem_postgres_is_older(&link->lineage, &reached->lineage);

	if (!idem_connection_predates_recheck(&link->base) || !differ(&link->lineage, &reached->lineage))
		return;
	/* Of several hosts, ours may be the one that has not answered, as at its connection limit. */
	if (reached->unheard && !was_promoted && strcmp(server, link->base.server) != 0)
		return;
	if (!was_promoted && !link->pooled)
		idem_keeper_found_another(link->base.keeper, server);
	idem_connection_move(&link->base);
}

static void
connected(void *data, struct reached *reached)
{
	struct postgres_store *store = data;
	struct hub *hub = &store->hub;
	char server[SERVER_NAME_MAX], why[WHY_MAX];

	store->recheck = NULL;
	if (reached->conn == NULL) {
		idem_postgres_one_line(reached->why, why, sizeof why);
		idem_keeper_rechecked(&hub->keeper, why);
		return;
	}
	idem_postgres_name_server(reached->conn, server);
	PQfinish(reached->conn);
	if (reached->lineage.timeline > 0 && idem_postgres_is_older(&reached->lineage, &hub->newest)) {
		idem_postgres_report_overtaken(hub, server, &reached->lineage);
	} else {
		for (size_t i = 0; i < hub->uri.connections; i++)
			compare(&store->batches[i].link, reached, server);
		compare(&store->hints.link, reached, server);
	}
	idem_keeper_rechecked(&hub->keeper, NULL);
}

/* If no connection is up, the next one will be checked by its greeting. */
void
idem_postgres_recheck(struct keeper *keeper)
{
	struct postgres_store *store = (struct postgres_store *)keeper;

	if (idem_postgres_connections_up(store) == 0)
		idem_keeper_rechecked(keeper, NULL);
	else if (idem_postgres_connect(&store->recheck, &store->hub, NULL, connected, store) != IDEM_OK)
		idem_keeper_rechecked(keeper, "out of memory, file descriptors or threads");
}
