/* Threads and waiting, made of the turns that turns.h describes. */
#include <errno.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>

#include "turns.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

bool IMPORTED(thread_start)(void *(*run)(void *), void *data);
void IMPORTED(request_turn)(void);
bool IMPORTED(is_readable)(int fd);
bool IMPORTED(is_writable)(int fd);

static bool is_idle = true; /* the loop is not running */
static int idle_ms;

int
run_until_idle(struct idem_loop *loop)
{
	int rc;

	is_idle = false;
	rc = idem_poll_loop_run(loop, &is_idle, -1);
	is_idle = true;
	return rc == IDEM_OK ? idle_ms : -1;
}

static int
count_ready(struct pollfd *fds, nfds_t count)
{
	int ready = 0;

	for (nfds_t i = 0; i < count; i++) {
		fds[i].revents = 0;
		if (fds[i].events & POLLIN && is_readable(fds[i].fd))
			fds[i].revents |= POLLIN;
		if (fds[i].events & POLLOUT && is_writable(fds[i].fd))
			fds[i].revents |= POLLOUT;
		ready += fds[i].revents != 0;
	}
	return ready;
}

/* Where the loop would sleep, it stops instead.  A thread is suspended. */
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

int
pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *data)
{
	return thread_start(run, data) ? 0 : EAGAIN;
}

int
pthread_cond_broadcast(pthread_cond_t *condition)
{
	request_turn();
	return 0;
}

/* It returns in every turn, since POSIX allows spurious wakeups. */
int
pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until)
{
	double until_ms = (double)until->tv_sec * 1e3 + (double)until->tv_nsec / 1e6;

	await_turn(until_ms);
	return now_ms() < until_ms ? 0 : ETIMEDOUT;
}
