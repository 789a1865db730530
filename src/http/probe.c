/*
 * Decides when to probe the backend, and when to hold requests.  The rules, with their reasons:
 *
 *  - A probe has a fixed path, and nothing from a client's request.  Otherwise a handler that ignores the
 *    method would run.
 *  - A probe is a GET.  Some servers send a body after HEAD, which spoils the connection.
 *  - Once any probe has got a 2xx, a 404 counts as a failure.  Traefik answers 404 while it has dropped a
 *    route, and that 404 would be recorded and replayed.
 *  - An answer shows that the backend was up when its request was sent, not when the answer came.  A server
 *    that is shutting down still answers older requests.
 *  - A failed request causes probes, but no outage.  Otherwise one route's 503s would stop the requests of
 *    all routes.
 *  - Three probes in a row must pass.  A round-robin balancer could send each probe to its live member, and
 *    each request to its dead member.
 *  - Held requests are released twice as fast as they arrived.  All at once, they would overload a server
 *    that has just started.
 *  - After HOLD_MS, one held request is sent anyway, as a "trial".  Otherwise a wrong probe path would cause
 *    an outage.
 *  - Once the client of a held request has disconnected, a trial is also due when the outage is HOLD_MS old,
 *    because perhaps no client waits that long.
 *  - Only a trial's answer shows that the probe is wrong.  A slow trial may just be waiting in a proxy.
 *  - A probe that times out may be waiting in the queue of a busy backend.  So while probes only time out,
 *    requests are held as long as they would wait in that queue.  Such a probe counts as wrong only if a
 *    later request got an answer.
 *  - Probes go on during an outage, even if no request waits.  Otherwise two short outages would look like a
 *    long one.
 *  - Now and then, an extra probe is sent.  Otherwise probes and requests would alternate, and a
 *    round-robin balancer would give all requests to one of two members.
 *  - A probe has its own connection.  As a subrequest, a probe that hangs would block a client's connection.
 */
#include "probe.h"

enum {
	FRESH_MS = 25,  /* a good answer proves for this long that the backend is up */
	HOLD_MS = 5000, /* after this, a held request is refused, or sent as a trial */
	PAUSE_MS = 100, /* after a probe that has failed */
	IGNORED_PAUSE_MS = 1000,
	IDLE_PAUSE_MS = 1000,
	MIXED_MS = 1000,
	/*
	 * Every ninth probe is an extra one, sent without a waiting request.  So the pattern repeats every 17
	 * messages: 9 probes and 8 requests.  Because 17 is prime, a round-robin balancer does not always
	 * send the requests to the same servers.
	 */
	EXTRA_EVERY = 9,
	TRIAL_GAP_MAX_MS = 30000,
	/* good probes needed in a row, because a balancer may alternate between live and dead servers */
	STREAK = 3,
	STREAK_IF_IGNORED = 10,
	UNSEEN_MAX = 20,
	ERRORS_MAX = 10,
};

static uint64_t
later(uint64_t one, uint64_t other)
{
	return one > other ? one : other;
}

static bool
is_failure(const struct idem_probe *probe, unsigned status)
{
	return status == 0 || (status >= 502 && status <= 504) ||
	       (status == 404 && probe->shared->has_succeeded);
}

/*
 * Updates this worker's state if a probe of any worker has failed.  Returns false if there is no new failure.
 */
static bool
take_failures(struct idem_probe *probe, uint64_t now_ms)
{
	unsigned long failures = probe->shared->failures;

	if (failures == probe->failures)
		return false;
	if (probe->is_down && probe->owed < STREAK && now_ms - probe->proven_ms < HOLD_MS)
		probe->mixed_ms = now_ms;
	probe->failures = failures;
	probe->owed = probe->shared->is_ignored ? STREAK_IF_IGNORED : STREAK;
	probe->is_down = true;
	return true;
}

/*
 * Stops holding requests, because the probe seems to fail although the backend works.  Incrementing
 * "failures" makes every worker restart its count of good probes.
 */
static void
ignore(struct idem_probe_shared *shared)
{
	shared->is_ignored = true;
	shared->failures++;
}

/*
 * Returns true if this worker may send a held request as a trial, which tests whether the backend works
 * although probes fail.  Only one worker gets each trial.  The pauses between trials are 10, 20, and then 30
 * seconds.
 */
static bool
begin_trial(struct idem_probe_shared *shared, uint64_t now_ms)
{
	uint64_t due_ms = shared->trial_due_ms, gap_ms = shared->trial_gap_ms + 2 * (uint64_t)HOLD_MS;

	if (gap_ms > TRIAL_GAP_MAX_MS)
		gap_ms = TRIAL_GAP_MAX_MS;
	if (now_ms < due_ms ||
	    !atomic_compare_exchange_strong(&shared->trial_due_ms, &due_ms, now_ms + gap_ms))
		return false;
	shared->trial_gap_ms = gap_ms;
	shared->trial_ends_ms = now_ms + 2 * (uint64_t)HOLD_MS;
	shared->has_client_left = false;
	return true;
}

/*
 * An outage ends after three good probes.  It also ends if no probe has failed for HOLD_MS, as when the
 * probing worker has died.
 */
static bool
is_in_outage(const struct idem_probe_shared *shared, uint64_t now_ms)
{
	uint64_t failed_ms = shared->failed_ms;

	return failed_ms != 0 && now_ms < failed_ms + HOLD_MS;
}

uint64_t
idem_probe_held_ms(const struct idem_probe_shared *shared, uint64_t now_ms)
{
	uint64_t since_ms;

	if (shared->is_ignored || !is_in_outage(shared, now_ms))
		return 0;
	since_ms = shared->down_since_ms;
	return now_ms > since_ms ? now_ms - since_ms : 1; /* another worker's clock may be ahead */
}

/*
 * Decides about an overdue held request.  One such request is sent to the backend as a trial, and the others
 * wait for the trial's answer.  A request held for less than HOLD_MS can be the trial only if a probe has
 * failed since the request arrived.
 */
static enum idem_probe_step
end_hold(const struct idem_probe *probe, uint64_t came_ms, uint64_t now_ms)
{
	struct idem_probe_shared *shared = probe->shared;
	uint64_t limit_ms;

	if ((shared->failed_ms >= came_ms || now_ms - came_ms >= HOLD_MS) && begin_trial(shared, now_ms))
		return IDEM_PROBE_TRY;
	limit_ms = now_ms < shared->trial_ends_ms ? 2 * HOLD_MS : HOLD_MS;
	if (shared->is_silent)
		limit_ms = later(limit_ms, HOLD_MS + probe->patience_ms);
	return now_ms - came_ms < limit_ms ? IDEM_PROBE_HOLD : IDEM_PROBE_REFUSE;
}

/*
 * Returns the time when a held request may be sent.  Held requests are sent twice as fast as they arrived,
 * because sending all at once would overload the backend.
 */
static uint64_t
find_turn(struct idem_probe *probe, uint64_t came_ms, uint64_t now_ms)
{
	if (probe->is_down) {
		probe->is_down = false;
		probe->oldest_ms = came_ms;
		probe->resumed_ms = now_ms;
	}
	return later(came_ms, probe->resumed_ms + (came_ms - probe->oldest_ms) / 2);
}

enum idem_probe_step
idem_probe_decide(struct idem_probe *probe, uint64_t came_ms, uint64_t now_ms, uint64_t *ret_wake_ms)
{
	struct idem_probe_shared *shared = probe->shared;
	bool is_overdue = now_ms - came_ms >= HOLD_MS ||
	                  (shared->has_client_left && idem_probe_held_ms(shared, now_ms) >= HOLD_MS);
	uint64_t turn_ms;

	(void)take_failures(probe, now_ms);
	*ret_wake_ms = probe->due_ms > now_ms && probe->due_ms - now_ms < PAUSE_MS ? probe->due_ms
	                                                                           : now_ms + PAUSE_MS;

	/*
	 * Stop holding requests if good and failed probes keep alternating.  A server behind a balancer is
	 * then dead, and waiting cannot help.
	 */
	if (is_overdue && probe->owed > 0 && !shared->is_ignored && now_ms - probe->mixed_ms < MIXED_MS)
		ignore(shared);
	probe->is_wanted = probe->owed > 0;
	if (probe->owed > 0 && !shared->is_ignored)
		return is_overdue ? end_hold(probe, came_ms, now_ms) : IDEM_PROBE_HOLD;

	turn_ms = find_turn(probe, came_ms, now_ms);
	if (now_ms < turn_ms) {
		*ret_wake_ms = turn_ms;
		return IDEM_PROBE_HOLD;
	}
	if (shared->is_ignored || probe->proven_ms + FRESH_MS >= turn_ms)
		return IDEM_PROBE_SEND;
	probe->is_wanted = true;
	return IDEM_PROBE_HOLD;
}

void
idem_probe_note_departure(struct idem_probe *probe)
{
	probe->shared->has_client_left = true;
}

bool
idem_probe_watch(struct idem_probe *probe, uint64_t now_ms, uint64_t *ret_wake_ms)
{
	uint64_t due_ms = probe->due_ms + (probe->owed < STREAK ? 0 : IDLE_PAUSE_MS);

	if (!probe->is_down || probe->owed == 0 || probe->shared->is_ignored)
		return false;
	probe->is_wanted = now_ms >= due_ms;
	*ret_wake_ms = probe->is_wanted ? now_ms + IDLE_PAUSE_MS : due_ms;
	return true;
}

bool
idem_probe_begin(struct idem_probe *probe, uint64_t now_ms)
{
	if (!(probe->is_wanted || probe->wants_extra) || now_ms < probe->due_ms)
		return false;
	probe->is_wanted = false;
	probe->began_ignored = probe->shared->is_ignored;
	return true;
}

static void
note_failure(struct idem_probe_shared *shared, uint64_t sent_ms, uint64_t now_ms, bool has_timed_out)
{
	if (!is_in_outage(shared, now_ms)) {
		shared->down_since_ms = sent_ms;
		shared->is_silent = true;
	}
	if (!has_timed_out)
		shared->is_silent = false;
	shared->failed_ms = now_ms;
	shared->failures++;
	shared->unseen = 0;
}

/*
 * Returns IDEM_PROBE_FAILS_WRONGLY only if a probe fails while probes are already being ignored.  A
 * successful trial request is not proof enough, because the backend may have come back just before the trial.
 */
enum idem_probe_fault
idem_probe_end(struct idem_probe *probe, uint64_t sent_ms, uint64_t now_ms, unsigned status)
{
	struct idem_probe_shared *shared = probe->shared;
	bool has_failed = is_failure(probe, status);
	bool has_timed_out = status == 0 && now_ms - sent_ms >= IDEM_PROBE_TIMEOUT_MS;

	if (status / 100 == 2 && !shared->has_succeeded)
		shared->has_succeeded = true;
	probe->wants_extra = false;
	if (!has_failed && probe->owed == 0)
		probe->wants_extra = ++shared->passes % EXTRA_EVERY == EXTRA_EVERY - 1;
	if (has_failed)
		note_failure(shared, sent_ms, now_ms, has_timed_out);
	if (!take_failures(probe, now_ms)) {
		probe->proven_ms = later(probe->proven_ms, sent_ms);
		if (probe->owed > 0 && --probe->owed == 0) {
			shared->failed_ms = 0;
			shared->has_client_left = false;
			shared->is_ignored = false;
			/*
			 * Delay the next trial request.  Other workers may still hold overdue requests.  If
			 * one were sent as a trial now, it would succeed, and the failed probes would look
			 * like false alarms.
			 */
			shared->trial_due_ms = now_ms + HOLD_MS;
			shared->trial_gap_ms = 0;
		}
	}
	probe->due_ms = now_ms;
	/*
	 * While is_ignored is set, send probes in pairs, so that a round-robin balancer cannot give every
	 * probe to its one live server.
	 */
	if (shared->is_ignored && probe->owed % 2 == 1)
		probe->is_wanted = true;
	else if (shared->is_ignored)
		probe->due_ms += IGNORED_PAUSE_MS;
	else if (has_failed)
		probe->due_ms += PAUSE_MS;
	if (has_timed_out && probe->answered_ms < sent_ms)
		return IDEM_PROBE_NO_FAULT;
	if (has_failed)
		return probe->began_ignored ? IDEM_PROBE_FAILS_WRONGLY : IDEM_PROBE_NO_FAULT;
	return !shared->has_succeeded && ++shared->errors == ERRORS_MAX ? IDEM_PROBE_NEVER_SUCCEEDS
	                                                                : IDEM_PROBE_NO_FAULT;
}

/*
 * A failed request triggers probes, but does not by itself mark the backend as down.  Otherwise a 503 from
 * one route would delay the requests of all other routes.
 */
bool
idem_probe_note_request(struct idem_probe *probe, bool is_trial, uint64_t sent_ms, unsigned status)
{
	struct idem_probe_shared *shared = probe->shared;

	if (is_trial) {
		/*
		 * If the trial request succeeded while probes still fail (owed > 0), the probes are wrong, so
		 * ignore them.  If they pass by now, the backend has simply come back.
		 */
		if (!is_failure(probe, status) && probe->owed > 0)
			ignore(shared);
		if (is_failure(probe, status) && status != 404)
			shared->is_silent = false;
		shared->trial_ends_ms = 0;
		return false;
	}
	if (!is_failure(probe, status)) {
		/*
		 * Note when the request was sent, not when it was answered: a server that is shutting down
		 * still answers older requests.
		 */
		probe->proven_ms = later(probe->proven_ms, sent_ms);
		probe->answered_ms = later(probe->answered_ms, sent_ms);
		if (shared->unseen > 0)
			shared->unseen = 0;
		return false;
	}
	if (probe->owed > 0)
		return false;
	probe->owed = STREAK;
	return status != 404 && ++shared->unseen == UNSEEN_MAX;
}
