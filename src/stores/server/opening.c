/*
 * Manages the "opening": the time that a store gets to make its first connection.  Calls wait until the
 * opening ends, and only then does their timeout begin.
 */
#include "store.h"

void
idem_server_store_begin_opening(struct server_store *core)
{
	core->opening.began_ms = idem_server_store_read_clock_ms(core);
	core->opening.ended_ms = UINT64_MAX;
}

void
idem_server_store_end_opening(struct server_store *core)
{
	if (core->opening.ended_ms != UINT64_MAX)
		return;
	core->opening.ended_ms = idem_server_store_read_clock_ms(core);
	idem_server_store_postpone_calls(core);
}

void
idem_server_store_postpone_calls(struct server_store *core)
{
	uint64_t now_ms = idem_server_store_read_clock_ms(core);
	uint64_t end_ms = idem_server_store_get_opening_end_ms(core);
	uint64_t until_ms = (end_ms < now_ms ? end_ms : now_ms) + core->options.timeout_ms;

	for (struct call *call = TAILQ_FIRST(&core->calls); call != NULL && call->until_ms < until_ms;
	     call = TAILQ_NEXT(call, by_age))
		call->until_ms = until_ms;
}

uint64_t
idem_connection_get_patience_ms(const struct connection *connection)
{
	uint64_t now_ms = idem_server_store_read_clock_ms(connection->core);
	uint64_t end_ms = idem_server_store_get_opening_end_ms(connection->core);

	return end_ms > now_ms && !connection->tried ? end_ms - now_ms : 0;
}

uint64_t
idem_connection_get_step_ms(const struct connection *connection, uint64_t usual_ms)
{
	uint64_t patience_ms =
		connection->state != CONNECTION_UP ? idem_connection_get_patience_ms(connection) : 0;

	return patience_ms > usual_ms ? patience_ms : usual_ms;
}
