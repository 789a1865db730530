/*
 * Checks each minute that a new connection reaches the same server as the open ones.
 *
 * A proxy can send new connections to another server and leave the old ones open.  A gateway that kept its
 * old connections would execute keys again that newer gateways have executed already.  An idle store checks
 * too, because its next request must find the right server.  The Redis or PostgreSQL code opens one
 * connection, compares the servers, and closes it.
 */
#include <sys/random.h>
#include <time.h>

#include "store.h"

#define RECHECK_MS 60000
/*
 * Each wait of RECHECK_MS is shortened by a random time below this limit, so that workers do not all connect
 * at once.
 */
#define SPREAD_MS 20000
/*
 * Report a failed check only after this many failures in a row, because a server at its connection limit
 * refuses new connections now and then.
 */
#define FAILURES_REPORTED 3

uint64_t
idem_server_store_get_random(void)
{
	struct timespec now;
	uint64_t number;

	if (getrandom(&number, sizeof number, GRND_NONBLOCK) == sizeof number)
		return number;
	(void)clock_gettime(CLOCK_REALTIME, &now); /* cannot fail for this clock */
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void
begin_recheck(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, recheck.timer);

	core->recheck.began_ms = idem_server_store_read_clock_ms(core);
	core->recheck.found_another = false;
	core->protocol->recheck(core);
}

void
idem_server_store_finish_recheck(struct server_store *core, const char *why)
{
	if (why == NULL)
		core->recheck.failures = 0;
	else if (++core->recheck.failures == FAILURES_REPORTED)
		idem_report(&core->reporter, TROUBLE_RECHECK,
		            "cannot check that new connections reach the same server; the open ones work: %s",
		            why);
	core->recheck.timer.fire = begin_recheck;
	idem_server_store_arm(core, &core->recheck.timer,
	                      RECHECK_MS - idem_server_store_get_random() % SPREAD_MS);
}

void
idem_server_store_report_other_server(struct server_store *core, const char *server, bool was_promoted)
{
	idem_server_store_report_server_changed(
		core, server,
		was_promoted ? "it was promoted, and the previous server still takes writes: stop the "
			       "previous server"
			     : "new connections reach this server, so Idem moves its open connections here "
			       "too: stop the previous server, or point the proxy back at it");
	core->recheck.found_another = true;
}

bool
idem_connection_predates_recheck(const struct connection *connection)
{
	return connection->state == CONNECTION_UP && !connection->leaving &&
	       connection->up_ms <= connection->core->recheck.began_ms;
}
