/* How a duplicate waits for the execution that is under way: hints, and a slow poll as a net. */
#include "../base/capped.h"
#include "../base/container.h"
#include "guard_internal.h"

/* How often to ask when hints are expected, and when they are not.  A hint can be lost. */
#define POLL_WITH_HINTS_MS 1000
#define POLL_WITHOUT_HINTS_MS 100

static void
ask_again(struct idem_guard *guard)
{
	guard->hinted = false;
	guard->woken(guard);
}

static void
changed(struct idem_watch *watch)
{
	struct idem_guard *guard = CONTAINER_OF(watch, struct idem_guard, watch);

	guard->hinted = true;
	/* If the rival has ended, a request of the same caller may run next. */
	if (memcmp(&watch->id, &guard->pin.rival, IDEM_ID_LEN) == 0)
		guard->pin.awaits_rival = false;
	if (guard->phase == IDEM_GUARD_WAITING)
		ask_again(guard);
}

static void
stop_watching(struct idem_guard *guard)
{
	if (guard->watching)
		guard->env->store->ops->unwatch(guard->env->store, &guard->watch);
	guard->watching = false;
}

/* While a rival runs, each claim takes and releases the own cell, so a watch on that would wake itself. */
static const struct idem_id *
find_awaited(const struct idem_guard *guard)
{
	return guard->pin.awaits_rival ? &guard->pin.rival : idem_guard_found_id(guard);
}

static void
start_watching(struct idem_guard *guard)
{
	struct idem_store *store = guard->env->store;

	if (store->ops->watch == NULL)
		return;
	guard->watch.id = *find_awaited(guard);
	guard->watch.changed = changed;
	guard->watching = store->ops->watch(store, &guard->watch) == IDEM_OK;
	/* It may have changed between the claim and the watch. */
	guard->hinted = guard->watching;
}

static uint64_t
smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Until the poll, the end of the other's lease, or the end of the wait. */
static uint64_t
pause_ms(const struct idem_guard *guard, uint64_t now)
{
	uint64_t pause = guard->watching ? POLL_WITH_HINTS_MS : POLL_WITHOUT_HINTS_MS;

	pause = smaller(pause, guard->lease_left_ms);
	if (pause < POLL_WITHOUT_HINTS_MS)
		pause = POLL_WITHOUT_HINTS_MS;
	return smaller(pause, guard->wait_until_ms - now);
}

static int
wait_at_most(struct idem_guard *guard, uint64_t wait_ms)
{
	uint64_t now = idem_guard_now(guard);

	if (guard->pin.stage == IDEM_PIN_DEFERRED)
		return IDEM_OK;
	if (guard->watching && memcmp(&guard->watch.id, find_awaited(guard), IDEM_ID_LEN) != 0) {
		stop_watching(guard);
		start_watching(guard);
	}
	if (guard->wait_until_ms == 0 && wait_ms > 0) {
		guard->wait_since_ms = now;
		guard->wait_until_ms = idem_add_capped(now, wait_ms);
		start_watching(guard);
		idem_guard_meter_wait_begins(guard);
	}
	if (now >= guard->wait_until_ms)
		return IDEM_OK;
	guard->phase = IDEM_GUARD_WAITING;
	idem_guard_timer_start(guard, guard->hinted ? 0 : pause_ms(guard, now), ask_again);
	return IDEM_PENDING;
}

int
idem_guard_wait(struct idem_guard *guard)
{
	return wait_at_most(guard, guard->wait_ms);
}

int
idem_guard_await(struct idem_guard *guard, uint64_t wait_ms)
{
	if (guard->phase != IDEM_GUARD_OVER || guard->verdict != IDEM_IN_PROGRESS)
		return IDEM_E_INVALID;
	return wait_at_most(guard, wait_ms);
}

void
idem_guard_wait_end(struct idem_guard *guard)
{
	idem_guard_meter_wait_ended(guard);
	if (guard->wait_until_ms != 0)
		guard->waited_ms += idem_guard_now(guard) - guard->wait_since_ms;
	guard->wait_until_ms = 0; /* one that begins after a doubt has its own time */
	stop_watching(guard);
}
