/* Implements poll(2) without blocking, by the cooperative scheduling that turns.h describes. */
#include <math.h>
#include <poll.h>

#include "descriptors.h"
#include "process.h"
#include "turns.h"

static bool is_idle = true; /* the loop is not running */
static int idle_ms;

double
run_until_idle(struct idem_loop *loop)
{
	int rc;

	is_idle = false;
	rc = idem_poll_loop_run(loop, &is_idle, -1);
	is_idle = true;
	/* Round the time down, because the event loop counts in whole milliseconds. */
	return rc == IDEM_OK && idle_ms >= 0 ? floor(now_ms()) + idle_ms : HUGE_VAL;
}

static int
count_ready(struct pollfd *fds, nfds_t count)
{
	int ready = 0;

	for (nfds_t i = 0; i < count; i++) {
		const struct descriptor *descriptor = descriptor_find(fds[i].fd);

		fds[i].revents = descriptor == NULL ? POLLNVAL : 0;
		if (descriptor != NULL && fds[i].events & POLLIN && descriptor->is_readable)
			fds[i].revents |= POLLIN;
		if (descriptor != NULL && fds[i].events & POLLOUT && descriptor->is_writable)
			fds[i].revents |= POLLOUT;
		ready += fds[i].revents != 0;
	}
	return ready;
}

/*
 * Never blocks.  If the store's event loop calls this and would have to wait, the loop is told to return.  If
 * a cooperative thread calls this, the thread is suspended until a descriptor is ready or the timeout ends.
 */
int
poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
	int ready = count_ready(fds, count);
	double until_ms;

	if (!is_idle) {
		is_idle = ready == 0 && timeout_ms != 0;
		idle_ms = timeout_ms;
		return ready;
	}
	until_ms = timeout_ms < 0 ? HUGE_VAL : now_ms() + timeout_ms;
	while (ready == 0 && now_ms() < until_ms) {
		await_turn(until_ms);
		ready = count_ready(fds, count);
	}
	return ready;
}
