/* A loop over poll(2), for programs that have none of their own. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <idem/loop.h>

#include "../base/capped.h"
#include "../base/clock.h"
#include "../base/grow.h"

/* What a timer's host area holds: its place in a pairing heap, which needs no allocation. */
struct entry {
	uint64_t at_ms;
	uint64_t number; /* of timers that were started before it */
	struct idem_timer *child, *next;
	struct idem_timer **link; /* the child or next that points to it, unless it is the root */
};

_Static_assert(sizeof(struct entry) <= IDEM_LOOP_HOST_BYTES, "an entry fits into a timer");

struct watched {
	struct idem_fd *watch; /* NULL: to be removed */
	unsigned readiness;
};

struct poll_loop {
	struct idem_loop base;
	struct idem_timer *timers; /* the root, which is due first */
	uint64_t started;
	struct watched *watched;
	struct pollfd *polled;
	size_t count, cap;
};

static struct entry *
entry_of(struct idem_timer *timer)
{
	return (struct entry *)(void *)timer->host;
}

static uint64_t
poll_now_ms(struct idem_loop *loop)
{
	(void)loop;
	return idem_clock_ms(CLOCK_MONOTONIC);
}

/* ---- timers ---- */

static void
link_timer(struct idem_timer **link, struct idem_timer *timer)
{
	*link = timer;
	if (timer != NULL)
		entry_of(timer)->link = link;
}

static bool
is_earlier(const struct entry *a, const struct entry *b)
{
	return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->number < b->number;
}

/* Joins two heaps, either of which may be NULL.  A root's next means nothing. */
static struct idem_timer *
meld(struct idem_timer *a, struct idem_timer *b)
{
	if (a == NULL || b == NULL)
		return a != NULL ? a : b;
	if (is_earlier(entry_of(b), entry_of(a)))
		return meld(b, a);
	link_timer(&entry_of(b)->next, entry_of(a)->child);
	link_timer(&entry_of(a)->child, b);
	return a;
}

/* Joins a list of heaps: first in pairs, and then those from last to first. */
static struct idem_timer *
meld_list(struct idem_timer *list)
{
	struct idem_timer *pairs = NULL, *root = NULL;

	while (list != NULL) {
		struct idem_timer *pair = list, *second = entry_of(list)->next;

		list = second != NULL ? entry_of(second)->next : NULL;
		pair = meld(pair, second);
		entry_of(pair)->next = pairs;
		pairs = pair;
	}
	for (; pairs != NULL; pairs = list) {
		list = entry_of(pairs)->next;
		root = meld(root, pairs);
	}
	return root;
}

static void
poll_timer_stop(struct idem_loop *base, struct idem_timer *timer)
{
	struct poll_loop *loop = (struct poll_loop *)base;
	struct entry *entry = entry_of(timer);

	if (!timer->armed)
		return;
	timer->armed = false;
	if (timer == loop->timers)
		loop->timers = NULL;
	else
		link_timer(entry->link, entry->next);
	loop->timers = meld(loop->timers, meld_list(entry->child));
}

static void
poll_timer_start(struct idem_loop *base, struct idem_timer *timer, uint64_t after_ms)
{
	struct poll_loop *loop = (struct poll_loop *)base;
	uint64_t now = poll_now_ms(base);

	poll_timer_stop(base, timer);
	*entry_of(timer) = (struct entry){.at_ms = idem_add_capped(now, after_ms), .number = loop->started++};
	loop->timers = meld(loop->timers, timer);
	timer->armed = true;
}

/* ---- descriptors ---- */

static size_t
find(const struct poll_loop *loop, const struct idem_fd *watch)
{
	size_t i = 0;

	while (i < loop->count && loop->watched[i].watch != watch)
		i++;
	return i;
}

static int
grow(struct poll_loop *loop)
{
	size_t cap = loop->cap, polled_cap = loop->cap;
	struct watched *watched = idem_grow(loop->watched, &cap, loop->count + 1, sizeof *watched);
	struct pollfd *polled;

	if (watched == NULL)
		return IDEM_E_NOMEM;
	loop->watched = watched;
	polled = idem_grow(loop->polled, &polled_cap, cap, sizeof *polled);
	if (polled == NULL)
		return IDEM_E_NOMEM;
	loop->polled = polled;
	loop->cap = cap;
	return IDEM_OK;
}

static int
poll_fd_watch(struct idem_loop *base, struct idem_fd *watch, unsigned readiness)
{
	struct poll_loop *loop = (struct poll_loop *)base;
	size_t i = find(loop, watch);

	if (readiness == 0) {
		if (i < loop->count)
			loop->watched[i].watch = NULL; /* its place may be under the hand of run() */
		return IDEM_OK;
	}
	if (i == loop->count) {
		if (loop->count == loop->cap && grow(loop) != IDEM_OK)
			return IDEM_E_NOMEM;
		loop->count++;
	}
	loop->watched[i] = (struct watched){watch, readiness};
	return IDEM_OK;
}

static void
prepare(struct poll_loop *loop)
{
	size_t n = 0;

	for (size_t i = 0; i < loop->count; i++) {
		struct watched watched = loop->watched[i];

		if (watched.watch == NULL)
			continue;
		loop->watched[n] = watched;
		loop->polled[n].fd = watched.watch->fd;
		loop->polled[n].events = (short)((watched.readiness & IDEM_READABLE ? POLLIN : 0) |
		                                 (watched.readiness & IDEM_WRITABLE ? POLLOUT : 0));
		loop->polled[n].revents = 0;
		n++;
	}
	loop->count = n;
}

/* ---- running ---- */

static bool
stopped(const bool *stop)
{
	return stop != NULL && *stop;
}

static void
call_ready(struct poll_loop *loop, const bool *stop)
{
	size_t count = loop->count; /* those that come meanwhile were not polled */

	for (size_t i = 0; i < count && !stopped(stop); i++) {
		struct idem_fd *watch = loop->watched[i].watch;
		short revents = loop->polled[i].revents;
		unsigned readiness = 0;

		if (watch == NULL || revents == 0)
			continue;
		if (revents & (POLLIN | POLLHUP | POLLERR | POLLNVAL))
			readiness |= IDEM_READABLE;
		if (revents & (POLLOUT | POLLERR | POLLNVAL))
			readiness |= IDEM_WRITABLE;
		readiness &= loop->watched[i].readiness | IDEM_READABLE;
		watch->ready(watch, readiness);
	}
}

/* Timers that are due when the turn begins. */
static void
call_due(struct poll_loop *loop, const bool *stop)
{
	uint64_t now = poll_now_ms(&loop->base), started = loop->started;

	while (loop->timers != NULL && entry_of(loop->timers)->at_ms <= now && !stopped(stop)) {
		struct idem_timer *timer = loop->timers;

		if (entry_of(timer)->number >= started)
			return; /* a callback of this turn has started it */
		poll_timer_stop(&loop->base, timer);
		timer->fire(timer);
	}
}

static int
pause_ms(const struct poll_loop *loop, uint64_t now, uint64_t until)
{
	uint64_t at = loop->timers != NULL ? entry_of(loop->timers)->at_ms : UINT64_MAX;

	if (until < at)
		at = until;
	if (at == UINT64_MAX)
		return -1;
	if (at <= now)
		return 0;
	return at - now < INT_MAX ? (int)(at - now) : INT_MAX;
}

int
idem_poll_loop_run(struct idem_loop *base, const bool *stop, int64_t timeout_ms)
{
	struct poll_loop *loop = (struct poll_loop *)base;
	uint64_t until = timeout_ms < 0 ? UINT64_MAX : poll_now_ms(base) + (uint64_t)timeout_ms;

	while (!stopped(stop)) {
		uint64_t now = poll_now_ms(base);

		prepare(loop);
		if (loop->count == 0 && loop->timers == NULL)
			return IDEM_PENDING;
		if (poll(loop->polled, (nfds_t)loop->count, pause_ms(loop, now, until)) < 0 && errno != EINTR)
			return IDEM_E_SYSTEM;
		call_ready(loop, stop);
		call_due(loop, stop);
		if (!stopped(stop) && poll_now_ms(base) >= until)
			return IDEM_PENDING;
	}
	return IDEM_OK;
}

static const struct idem_loop_ops poll_ops = {
	.now_ms = poll_now_ms,
	.timer_start = poll_timer_start,
	.timer_stop = poll_timer_stop,
	.fd_watch = poll_fd_watch,
};

int
idem_poll_loop_new(struct idem_loop **ret_loop)
{
	struct poll_loop *loop = calloc(1, sizeof *loop);

	if (loop == NULL)
		return IDEM_E_NOMEM;
	loop->base.ops = &poll_ops;
	*ret_loop = &loop->base;
	return IDEM_OK;
}

void
idem_poll_loop_free(struct idem_loop *base)
{
	struct poll_loop *loop = (struct poll_loop *)base;

	if (loop == NULL)
		return;
	free(loop->watched);
	free(loop->polled);
	free(loop);
}
