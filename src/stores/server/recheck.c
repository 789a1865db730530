/*
 * Checks each minute that a new connection reaches the same server as the open ones.
 *
 * A proxy can send new connections to another server and leave the old ones open.  A gateway that stayed on
 * those would execute the keys that newer gateways have executed already.  An idle store checks too, because
 * its next request must find the right server.  The protocol makes one connection, compares, and closes it.
 */
#include <sys/random.h>
#include <time.h>

#include "keeper.h"

#define RECHECK_MS 60000
/* Each check comes up to this much earlier, so that workers do not all take a connection at once. */
#define SPREAD_MS 20000
/* A server at its connection limit refuses a check now and then.  Only this many in a row are reported. */
#define FAILURES_REPORTED 3

uint64_t
idem_keeper_random(void)
{
	struct timespec now;
	uint64_t number;

	if (getrandom(&number, sizeof number, GRND_NONBLOCK) == sizeof number)
		return number;
	(void)clock_gettime(CLOCK_REALTIME, &now); /* cannot fail for this clock */
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void
begin(struct idem_timer *timer)
{
	struct keeper *keeper = CONTAINER_OF(timer, struct keeper, recheck.timer);

	keeper->recheck.began_ms = idem_keeper_now_ms(keeper);
	keeper->recheck.found_another = false;
	keeper->protocol->recheck(keeper);
}

void
idem_keeper_rechecked(struct keeper *keeper, const char *why)
{
	if (why == NULL)
		keeper->recheck.failures = 0;
	else if (++keeper->recheck.failures == FAILURES_REPORTED)
		idem_report(&keeper->reporter, TROUBLE_RECHECK,
		            "cannot check that new connections reach the same server; the open ones work: %s",
		            why);
	keeper->recheck.timer.fire = begin;
	idem_keeper_arm(keeper, &keeper->recheck.timer, RECHECK_MS - idem_keeper_random() % SPREAD_MS);
}

void
idem_keeper_found_another(struct keeper *keeper, const char *server, bool was_promoted)
{
	idem_keeper_server_changed(
		keeper, server,
		was_promoted ? "it was promoted, and the previous server still takes writes: stop that one"
			     : "new connections reach it, so the open ones leave the previous server: stop "
			       "that one, or point the proxy back at it");
	keeper->recheck.found_another = true;
}

bool
idem_connection_predates_recheck(const struct connection *connection)
{
	return connection->state == CONNECTION_UP && !connection->leaving &&
	       connection->up_ms <= connection->keeper->recheck.began_ms;
}
