/*
 * Compares the server of a new connection with that of each open one (../server/recheck.c).
 *
 * A server's start time distinguishes it from all others, even from a restored copy with the same system
 * identifier, and even if that identifier is hidden.
 */
#include <string.h>

#include "internal.h"

/*
 * After idem_store_retire(), a store tests whether it can still log in.  If the database role is at its
 * connection limit, the store keeps its connection, and repeats the test within this time.
 */
#define RETIRED_RETRY_MS 1000

static bool
are_different_servers(const struct lineage *one, const struct lineage *other)
{
	if (one->started[0] != '\0' && other->started[0] != '\0')
		return strcmp(one->started, other->started) != 0;
	return one->timeline > 0 && other->timeline > 0 &&
	       (one->system != other->system || one->timeline != other->timeline);
}

/*
 * Handles the reply to idem_postgres_recheck_if_suspect(), and reconnects the link.  Reports two primaries if
 * the link's server takes writes although new connections reach another server.
 */
static void
handle_start_time(struct link *link, enum ending ending, const PGresult *result)
{
	const struct recheck *recheck = &((struct postgres_store *)link->shared)->recheck;

	if (ending == ENDED_LOST) {
		idem_postgres_fail(link, result != NULL ? PQresultErrorMessage(result)
		                                        : "no response to the check for a second primary");
		return;
	}
	if (ending == ENDED_DONE && PQntuples(result) == 1 && PQnfields(result) == 1 &&
	    strcmp(PQgetvalue(result, 0, 0), recheck->lineage.started) != 0)
		idem_server_store_report_other_server(
			link->base.core, recheck->server,
			idem_postgres_is_older(&link->lineage, &recheck->lineage));
	idem_connection_move(&link->base);
}

void
idem_postgres_recheck_if_suspect(struct link *link)
{
	/* The server answers with its start time if it takes writes, and otherwise with no row. */
	static const char statement[] =
		"SELECT EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())::pg_catalog.text "
		"WHERE pg_catalog.current_setting('transaction_read_only') OPERATOR(pg_catalog.=) 'off'";

	if (!link->is_suspect || !idem_postgres_link_is_free(link))
		return;
	link->is_suspect = false;
	/* If the statement cannot be sent, the link fails by itself. */
	(void)(idem_postgres_send(link, handle_start_time, statement, 0, NULL) == IDEM_OK);
}

/*
 * Reconnects a link if a new test connection has reached a different server, and reports that change.
 *
 * In two cases, the change may be harmless.  So before the report, the link asks its server for the start
 * time and whether it takes writes:
 *  - After a promotion, the failover is a problem only if the old primary still takes writes.
 *  - Behind a pooler, the link may already reach the new server without having reconnected.
 */
static void
move_if_on_other_server(struct link *link, const struct reached *reached, const char *server)
{
	bool was_promoted = idem_postgres_is_older(&link->lineage, &reached->lineage);

	if (!idem_connection_predates_recheck(&link->base) ||
	    !are_different_servers(&link->lineage, &reached->lineage))
		return;
	/*
	 * Keep the link if one of the hosts did not answer the test connection.  That host may be this link's
	 * own server, and may only have reached its connection limit.
	 */
	if (reached->unheard && !was_promoted && strcmp(server, link->base.server) != 0)
		return;
	if (!was_promoted && !link->pooled) {
		idem_server_store_report_other_server(link->base.core, server, false);
	} else if (link->notified == NULL) { /* the LISTEN link skips the query, and just reconnects */
		link->is_suspect = true;
		idem_postgres_recheck_if_suspect(link);
		return;
	}
	idem_connection_move(&link->base);
}

/*
 * Ends the check that new connections reach the same server.  After idem_store_rest(), calls wait for this
 * check, so they may now proceed.  If no link is free yet, give_work() in pool.c lets them proceed later.
 */
static void
finish(struct postgres_store *store, const char *why)
{
	struct server_store *core = &store->shared.core;

	idem_server_store_finish_recheck(core, why);
	if (!store->is_waking)
		return;
	store->is_waking = false;
	for (size_t i = 0; i < store->shared.uri.connections; i++)
		if (idem_postgres_link_is_free(&store->batches[i].link))
			idem_server_store_end_opening(core);
	idem_server_store_schedule_turn(core);
}

static void
handle_connect(void *data, struct reached *reached)
{
	struct postgres_store *store = data;
	struct postgres_shared *shared = &store->shared;
	char *server = store->recheck.server, why[WHY_MAX];

	store->recheck.attempt = NULL;
	if (shared->core.retired && reached->conn != NULL) {
		store->can_log_in = true;
		idem_server_store_arm(&shared->core, &store->idle, 0);
	}
	if (reached->conn == NULL) {
		idem_postgres_join_lines(reached->why, why, sizeof why);
		finish(store, why);
		if (shared->core.retired && idem_postgres_is_at_limit(why))
			idem_server_store_arm(&shared->core, &shared->core.recheck.timer,
			                      idem_server_store_get_random() % RETIRED_RETRY_MS);
		return;
	}
	idem_postgres_format_server_name(reached->conn, server);
	PQfinish(reached->conn);
	store->recheck.lineage = reached->lineage;
	if (reached->lineage.timeline > 0 && idem_postgres_is_older(&reached->lineage, &shared->newest)) {
		idem_postgres_report_old_primary(shared, server, &reached->lineage, false);
	} else {
		for (size_t i = 0; i < shared->uri.connections; i++)
			move_if_on_other_server(&store->batches[i].link, reached, server);
		move_if_on_other_server(&store->hints.link, reached, server);
	}
	finish(store, NULL);
}

/*
 * Opens a new connection, to check that it reaches the same server as the open ones.  Skips this if no
 * connection is up, because the next connection checks its server anyway.
 */
void
idem_postgres_recheck(struct server_store *core)
{
	struct postgres_store *store = (struct postgres_store *)core;

	if (idem_postgres_count_connections(store, CONNECTION_UP) == 0)
		finish(store, NULL);
	else if (idem_postgres_connect(&store->recheck.attempt, &store->shared, NULL, 0, handle_connect,
	                               store) != IDEM_OK)
		finish(store, "out of memory, file descriptors or threads");
}
