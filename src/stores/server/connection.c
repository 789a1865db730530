/* Keeps the state of a connection, and connects again whenever it fails. */
#include "store.h"

void
idem_connection_arm(struct connection *connection, uint64_t after_ms)
{
	idem_server_store_arm(connection->core, &connection->timer, after_ms);
}

bool
idem_connection_set_events(struct connection *connection, unsigned readiness)
{
	struct idem_loop *loop = connection->core->options.loop;

	if (connection->readiness == readiness)
		return true;
	if (loop->ops->fd_watch(loop, &connection->watch, readiness) != IDEM_OK)
		return false;
	connection->readiness = readiness;
	return true;
}

static void
report_count_change(const struct server_store *core, int change, bool again)
{
	if (core->options.connected != NULL)
		core->options.connected(core->options.report_data, change, again);
}

void
idem_connection_mark_up(struct connection *connection)
{
	struct server_store *core = connection->core;

	connection->state = CONNECTION_UP;
	connection->up_ms = idem_server_store_read_clock_ms(core);
	connection->tried = false;
	connection->refused_ms = 0;
	idem_server_store_disarm(core, &connection->timer);
	report_count_change(core, 1, connection->broke);
	connection->broke = false;
	connection->user->up(connection);
	if (connection->user->trouble == TROUBLE_SERVER) {
		idem_server_store_end_opening(core);
		idem_recovered(&core->reporter, TROUBLE_SERVER, "%s: the store works again",
		               connection->server);
	}
	idem_server_store_schedule_turn(core);
}

/* ---- failure ---- */

void
idem_connection_unfollow(struct connection *connection)
{
	if (connection->follow.resolution != NULL)
		idem_resolve_cancel(connection->follow.resolution);
	connection->follow.resolution = NULL;
	connection->leaving = false;
	idem_server_store_disarm(connection->core, &connection->follow.timer);
}

/* Releases the socket, and enters the next state.  Returns false if a callback has closed the connection. */
static bool
drop_socket(struct connection *connection, enum connection_state next)
{
	unsigned life = ++connection->life;

	if (connection->state == CONNECTION_UP)
		report_count_change(connection->core, -1, false);
	connection->state = next;
	idem_connection_unfollow(connection);
	(void)idem_connection_set_events(connection, 0);
	connection->ops->drop(connection);
	return connection->life == life;
}

static void
report_down(struct connection *connection, const char *why)
{
	const struct connection_user *user = connection->user;

	if (user->trouble == TROUBLE_RECHECK) {
		idem_connection_close(connection);
		idem_server_store_finish_recheck(connection->core, why);
		return;
	}
	if (connection->tried)
		idem_report(&connection->core->reporter, user->trouble, "%s %s", user->outage, why);
	if (user->down != NULL)
		user->down(connection);
	idem_server_store_schedule_turn(connection->core);
}

/*
 * Ends the connection or the attempt to connect, and connects again after pause_ms.  A pause above 0 counts
 * as an outage.
 */
static void
end_and_retry(struct connection *connection, uint64_t pause_ms, const char *why)
{
	const char *server = connection->server;
	char sentence[WHY_MAX]; /* why may be in memory that drop() frees */

	if (connection->state == CONNECTION_CLOSED || connection->state == CONNECTION_WAITING)
		return;
	(void)idem_say(sentence, sizeof sentence, 0, "%s%s%s", server, *server != '\0' ? ": " : "", why);
	connection->broke |= connection->state == CONNECTION_UP;
	connection->tried = pause_ms > 0;
	idem_connection_arm(connection, pause_ms);
	if (drop_socket(connection, CONNECTION_WAITING))
		report_down(connection, sentence);
}

void
idem_connection_fail(struct connection *connection, const char *why)
{
	uint64_t now_ms = idem_server_store_read_clock_ms(connection->core);
	uint64_t took_ms = now_ms - connection->dialed_ms;

	/*
	 * If the connection has worked for RETRY_MS, reopen it at once.  That does not count as an outage
	 * yet.
	 */
	if (connection->state == CONNECTION_UP)
		end_and_retry(connection, now_ms - connection->up_ms >= RETRY_MS ? 0 : RETRY_MS, why);
	else
		end_and_retry(connection, took_ms < RETRY_MS ? RETRY_MS - took_ms : 1, why);
}

void
idem_connection_back_off(struct connection *connection, const char *why)
{
	uint64_t pause_ms = connection->refused_ms > 0 ? 2 * connection->refused_ms : REFUSED_MIN_MS;

	connection->refused_ms = pause_ms < REFUSED_MAX_MS ? pause_ms : REFUSED_MAX_MS;
	end_and_retry(connection, connection->refused_ms, why);
}

void
idem_connection_postpone(struct connection *connection, uint64_t pause_ms)
{
	idem_connection_arm(connection, pause_ms);
	(void)drop_socket(connection, CONNECTION_WAITING);
}

void
idem_connection_renew(struct connection *connection)
{
	end_and_retry(connection, 0, "");
}

void
idem_connection_mark_overdue(struct connection *connection, const char *why)
{
	connection->tried = true;
	report_down(connection, why);
}

/* ---- events ---- */

static void
handle_ready(struct idem_fd *watch, unsigned readiness)
{
	struct connection *connection = CONTAINER_OF(watch, struct connection, watch);

	connection->ops->ready(connection, readiness);
}

static void
handle_timer(struct idem_timer *timer)
{
	struct connection *connection = CONTAINER_OF(timer, struct connection, timer);

	idem_server_store_notice_thaw(connection->core);
	if (timer->armed)
		return; /* the process was suspended, and idem_connection_thaw() has restarted the timer */
	if (connection->state != CONNECTION_WAITING) {
		connection->ops->time_is_over(connection);
		return;
	}
	connection->state = CONNECTION_DIALING;
	connection->dialed_ms = idem_server_store_read_clock_ms(connection->core);
	connection->ops->dial(connection);
}

/* ---- opening and closing ---- */

void
idem_connection_init(struct connection *connection, struct server_store *core,
                     const struct connection_ops *ops, const struct connection_user *user, void *user_data)
{
	*connection = (struct connection){.core = core, .ops = ops, .user = user, .user_data = user_data};
	connection->timer.fire = handle_timer;
	connection->watch = (struct idem_fd){.fd = -1, .ready = handle_ready};
}

void
idem_connection_open(struct connection *connection)
{
	connection->tried = false;
	connection->state = CONNECTION_WAITING;
	idem_connection_arm(connection, 0);
}

void
idem_connection_close(struct connection *connection)
{
	if (connection->state == CONNECTION_CLOSED)
		return;
	idem_server_store_disarm(connection->core, &connection->timer);
	(void)drop_socket(connection, CONNECTION_CLOSED);
}

/*
 * If the server was already down before the process was suspended, this function reconnects, but does not
 * make calls wait for the connection (see opening.c).  Otherwise every suspension during an outage would
 * delay a request for as long as calls may wait for a first connection.  Does nothing during the pause after
 * a refused login.
 */
void
idem_connection_thaw(struct connection *connection)
{
	bool was_idle;

	if (connection->state == CONNECTION_CLOSED || connection->refused_ms > 0)
		return;
	if (!connection->tried)
		idem_server_store_begin_opening(connection->core);
	if (connection->state != CONNECTION_UP) {
		if (connection->state != CONNECTION_WAITING)
			idem_connection_close(connection);
		idem_connection_open(connection);
		return;
	}
	was_idle = !connection->ops->is_busy(connection);
	connection->ops->ping(connection);
	/* allow the ping only half of a call's timeout, because a request may be waiting for it */
	if (was_idle)
		idem_connection_arm(connection, (connection->core->options.timeout_ms + 1) / 2);
}
