/* Sends the messages of the index of doubts (../server/index.h) to the functions of schema.sql. */
#include <endian.h>
#include <poll.h>
#include <string.h>

#include "internal.h"

/*
 * Closing a store waits at most 500 ms for the server's answers.  A retired store (../server/retire.h) may
 * also have to connect first.
 */
#define CLOSE_WAITS 50
#define CLOSE_WAIT_MS 10

/* Tells whether the statement failed on a conflict with another gateway's statement, which is temporary. */
static bool
is_conflict(const PGresult *result)
{
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return strncmp(sqlstate, "40", 2) == 0 || strcmp(sqlstate, "55P03") == 0;
}

static void
finish_sync(struct link *link, enum ending ending, const PGresult *result)
{
	char why[WHY_MAX];
	int32_t state;
	int64_t search;

	if (ending == ENDED_DONE && PQntuples(result) == 1 && idem_postgres_get_int4(result, 0, 0, &state) &&
	    state >= INDEX_ABSENT && state <= INDEX_COMPLETE &&
	    idem_postgres_get_int8(result, 0, 1, &search)) {
		idem_index_finish_sync(link->base.core, (enum index_state)state, (uint64_t)search);
	} else if (ending == ENDED_REFUSED && !is_conflict(result)) {
		idem_postgres_explain(link->shared, result, why, sizeof why);
		idem_index_fail_sync(link->base.core, why);
	} else {
		idem_index_fail_sync(link->base.core, NULL);
	}
}

static void
send_message(struct link *link)
{
	const struct index_message message = idem_index_compose(link->base.core);
	const char *statement = "SELECT * FROM \"%s\".update_doubts($1,$2,$3,$4,$5,$6)";
	const uint64_t search = htobe64(message.search);
	const uint8_t beats = message.beats, missed = message.missed;
	const struct parameter parameters[] = {
		{OID_TEXT, message.sender, strlen(message.sender)},
		{OID_BOOL, &beats, 1},
		{OID_BOOL, &missed, 1},
		{OID_TEXT, message.step, strlen(message.step)},
		{OID_INT8, &search, sizeof search},
		{OID_BYTEA, message.ids, message.count * sizeof *message.ids},
	};

	if (!link->shared->survey.may_use_index)
		idem_index_finish_sync(link->base.core, INDEX_DENIED, 0);
	else if (idem_postgres_send(link, finish_sync, statement, 6, parameters) != IDEM_OK)
		idem_index_fail_sync(link->base.core, NULL);
}

void
idem_postgres_index_sync_if_due(struct batch *batch)
{
	if (!batch->store->index_due || !idem_postgres_link_is_free(&batch->link))
		return;
	batch->store->index_due = false;
	send_message(&batch->link);
}

/* Blocks until the link's statement has ended, and drops its results.  Returns true if the link is idle. */
static bool
drain(struct link *link, int *waits)
{
	struct pollfd readable = {.fd = link->base.watch.fd, .events = POLLIN};

	while (PQtransactionStatus(link->conn) == PQTRANS_ACTIVE) {
		if (PQisBusy(link->conn) == 0)
			PQclear(PQgetResult(link->conn));
		else if ((*waits)-- <= 0 || PQflush(link->conn) < 0 ||
		         poll(&readable, 1, CLOSE_WAIT_MS) < 0 || PQconsumeInput(link->conn) == 0)
			return false;
	}
	return PQtransactionStatus(link->conn) == PQTRANS_IDLE;
}

/*
 * Sends the last index message when the store closes.  First waits for the running statements, so that no
 * earlier message takes effect later.  Then waits for the answer, because a pooler drops the statement of a
 * client that has left.
 */
void
idem_postgres_index_send_last(struct postgres_store *store)
{
	struct link *link = NULL;
	statement_ended *drained;
	int waits = CLOSE_WAITS;

	for (size_t i = 0; i < store->shared.uri.connections; i++)
		if (store->batches[i].link.base.state == CONNECTION_UP &&
		    drain(&store->batches[i].link, &waits))
			link = &store->batches[i].link;
	if (link == NULL && store->shared.core.retired && !store->batches[0].link.base.tried) {
		link = &store->batches[0].link;
		idem_connection_close(&link->base);
		if (!idem_postgres_link_connect_now(link))
			return;
	}
	if (link == NULL)
		return;
	drained = link->current;
	send_message(link);
	(void)drain(link, &waits);
	/*
	 * Restore the statement that was sent before the index update, so that closing the link calls that
	 * statement's callback.
	 */
	link->current = drained;
}
