/*
 * Decides by a click's time of arrival whether a record answers it, and how long its cells last.  See
 * guard_submit.h for clicks and checkouts.
 *
 * A store tells only how old a cell is, and a host how old its request is.  Their difference shows whether
 * the request arrived before or after the answer, without comparing the clocks of two machines.
 */
#include "../base/bytes.h"
#include "guard_replace.h"
#include "guard_submit_state.h"

/*
 * Ages are whole milliseconds, so an arrival right at the answer could be taken for an earlier or a later
 * one.  With loads_early, both mistakes do harm.  The guard therefore holds the answer back for this long,
 * and draws the line in the middle of that pause.
 */
static constexpr int64_t HOLD_MS = 10;

/* How often a record's age is read, if the store's answers are too slow to tell the order of two events. */
static constexpr unsigned READS_MAX = 3;

/* How often a checkout looks at a record that awaits its answer.  The store sends no hint for that. */
static constexpr uint64_t POLL_MS = 100;

/* ---- the record ---- */

/* Returns how long after a write the request arrived, if the write had this age at the time read_ms. */
static int64_t
measure_delay(const struct idem_guard *guard, uint64_t age_ms, uint64_t read_ms)
{
	return guard->submit->window.arrived_ms - ((int64_t)read_ms - (int64_t)age_ms);
}

bool
idem_window_arrived_after(const struct idem_guard *guard, uint64_t age_ms, uint64_t span_ms)
{
	return measure_delay(guard, age_ms, idem_guard_now(guard)) >= (int64_t)span_ms;
}

/* A record that a release has restored was written again for the rest of its lifetime. */
static uint64_t
find_age_when_restored(const struct idem_guard *guard)
{
	const uint64_t lifetime_ms = idem_checkout_read_lifetime(&guard->submit->window.found_request);
	const uint64_t retain_ms = guard->op.found.retain_ms;

	return lifetime_ms > retain_ms ? lifetime_ms - retain_ms : 0;
}

static bool
is_own_checkout(const struct idem_guard *guard)
{
	const struct idem_submit_state *submit = guard->submit;

	return !submit->given.has_no_duplicates &&
	       memcmp(&submit->window.found_request, &guard->op.fingerprint, IDEM_FINGERPRINT_LEN) == 0;
}

static enum idem_window_verdict
judge_checkout(struct idem_guard *guard)
{
	const struct idem_submit *given = &guard->submit->given;
	const struct idem_cell *record = &guard->op.found;
	const uint64_t restored_ms = find_age_when_restored(guard), age_ms = restored_ms + record->age_ms;
	const int64_t line_ms = given->loads_early ? HOLD_MS / 2 : -IDEM_AGE_ERROR_MS;
	struct idem_window *window = &guard->submit->window;
	const bool has_waited = window->has_met_lock && restored_ms == 0;

	if (idem_tag_is_backends(&record->tag) && record->age_ms < guard->op.policy.lease_ms) {
		guard->op.wait_ms = POLL_MS;
		window->has_met_lock = true;
		return IDEM_WINDOW_WAIT;
	}
	if (is_own_checkout(guard) && !idem_window_arrived_after(guard, age_ms, given->repeat_ms))
		return IDEM_WINDOW_REPLAY;
	/* The store has measured the age at some time between asked_ms and now. */
	if (has_waited || measure_delay(guard, age_ms, window->asked_ms) < line_ms)
		return IDEM_WINDOW_REFUSE;
	if (measure_delay(guard, age_ms, idem_guard_now(guard)) >= line_ms)
		return IDEM_WINDOW_REPLACE;
	return ++window->unsure_reads < READS_MAX ? IDEM_WINDOW_READ_AGAIN : IDEM_WINDOW_REFUSE;
}

enum idem_window_verdict
idem_window_judge(struct idem_guard *guard)
{
	const struct idem_submit *given = &guard->submit->given;
	const struct idem_cell *record = &guard->op.found;

	if (given->is_checkout)
		return judge_checkout(guard);
	/* The age of the backend's own record is that of its commit, and the answer may still be to come. */
	if (given->has_key || idem_tag_is_backends(&record->tag) ||
	    !idem_window_arrived_after(guard, record->age_ms, given->repeat_ms))
		return IDEM_WINDOW_REPLAY;
	return IDEM_WINDOW_REPLACE;
}

int
idem_window_replace(struct idem_guard *guard, const struct idem_cell *record)
{
	guard->submit->window.replaced_until_ms = idem_guard_now(guard) + idem_cell_left_ms(record);
	return idem_guard_replace(guard, record);
}

bool
idem_guard_has_replaced(const struct idem_guard *guard)
{
	return guard->replaced != nullptr;
}

/* ---- what the guard calls ---- */

void
idem_guard_window_see(struct idem_guard *guard)
{
	struct idem_window *window = &guard->submit->window;
	struct idem_io *io = &guard->io;

	if (!guard->submit->given.is_checkout || guard->phase != IDEM_GUARD_CLAIMING ||
	    io->status != IDEM_OK || io->applied || io->seen.state == IDEM_ABSENT)
		return;
	window->has_met_lock |= io->seen.state == IDEM_LOCKED;
	window->found_request = io->seen.fingerprint;
	io->seen.fingerprint = guard->op.fingerprint;
}

/* Tells whether a doubt comes from an answer such as a 5xx, or from work that a retry may repeat. */
static bool
is_failure(const struct idem_cell *doubt)
{
	static const char *const beginnings[] = {"status-",
	                                         "grpc-",
	                                         IDEM_CAUSE_BACKEND_SAID,
	                                         IDEM_CAUSE_CONFIGURED,
	                                         IDEM_CAUSE_EARLIER_ATTEMPT,
	                                         IDEM_CAUSE_UNFINISHED};
	struct idem_doubt note;

	(void)idem_doubt_read(doubt, 0, &note); /* the guard's own payload is whole */
	for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++)
		if (strncmp(note.cause, beginnings[i], strlen(beginnings[i])) == 0)
			return true;
	return false;
}

/*
 * A release puts a checkout's earlier record back, because that record must still stop a request that
 * arrived before it.
 */
static void
restore_record(struct idem_guard *guard)
{
	const uint64_t now = idem_guard_now(guard), until_ms = guard->submit->window.replaced_until_ms;
	struct idem_cell *record = &guard->io.write;

	if (!guard->submit->given.is_checkout || now >= until_ms) {
		*record = (struct idem_cell){.state = IDEM_ABSENT, .fingerprint = guard->op.fingerprint};
		return;
	}
	/* The record's cookies know it by the start of its tag.  The new rest is not the backend's. */
	memcpy(guard->op.fresh.b, guard->replaced->cell.tag.b, IDEM_TAG_OWNER_LEN);
	guard->op.fresh.b[IDEM_TAG_LEN - 2] |= 1;
	record->tag = guard->op.fresh;
	record->retain_ms = until_ms - now;
}

void
idem_guard_window_adapt(struct idem_guard *guard)
{
	const struct idem_submit *given = &guard->submit->given;
	struct idem_cell *cell = &guard->io.write;

	guard->submit->window.asked_ms = idem_guard_now(guard);
	if (!idem_submit_is_click(given))
		return;
	if (cell->state == IDEM_STORED && guard->op.verb == IDEM_RELEASE)
		restore_record(guard);
	else if (cell->state == IDEM_STORED)
		cell->retain_ms = given->record_ms;
	else if (cell->state == IDEM_DOUBT && is_failure(cell))
		cell->retain_ms = given->failure_ms;
}

uint64_t
idem_guard_window_hold_ms(const struct idem_guard *guard)
{
	const struct idem_submit *given = &guard->submit->given;
	const struct idem_op *op = &guard->op;

	if (!given->is_checkout || !given->loads_early || guard->detached || op->verb == IDEM_RENEW)
		return 0;
	if (op->verb == IDEM_CLAIM)
		return op->verdict == IDEM_REPLAY && op->found.age_ms < HOLD_MS ? HOLD_MS : 0;
	return op->verb == IDEM_COMPLETE || op->verdict == IDEM_REPLAY ? HOLD_MS : 0;
}

uint64_t
idem_guard_record_ms(const struct idem_guard *guard)
{
	if (guard->submit != nullptr && idem_submit_is_click(&guard->submit->given))
		return guard->submit->given.record_ms;
	return guard->op.policy.ttl_ms;
}
