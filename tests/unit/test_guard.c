/* The guard in virtual time: waiting, renewing, failing stores, and hosts that leave. */
#include <sys/wait.h>
#include <unistd.h>

#include "sim.h"

struct world {
	struct sim_loop loop;
	struct sim_store store;
	struct idem_guard_env env;
	unsigned seed;
	struct idem_policy policy;
	uint64_t wait_ms;
};

/* What a host has heard. */
struct host {
	int decided, settled, lost;
	bool leave; /* free the guard from inside the callback */
};

static void
on_decided(struct idem_guard *guard, void *data)
{
	struct host *host = data;

	host->decided++;
	if (host->leave)
		idem_guard_free(guard);
}

static void
on_settled(struct idem_guard *guard, void *data)
{
	struct host *host = data;

	host->settled++;
	if (host->leave)
		idem_guard_free(guard);
}

static void
on_lost(struct idem_guard *guard, void *data)
{
	(void)guard;
	((struct host *)data)->lost++;
}

static const struct idem_guard_events events = {on_decided, on_settled, on_lost};

#define WORLD(world)                                                                                         \
	struct world world = {.loop = sim_loop_make(), .seed = 1, .policy = {3000, 60000, false}};           \
	world.store = sim_store_make(&world.loop);                                                           \
	world.env = (struct idem_guard_env)                                                                  \
	{                                                                                                    \
		.store = &world.store.base, .loop = &world.loop.base, .random = sim_random,                  \
		.random_data = &world.seed, .store_timeout_ms = 500                                          \
	}

/* Everything has ended: no guard, no timer, no watch, each finished io released. */
static void
assert_quiet(struct world *world)
{
	assert_int_equal(world->env.busy, 0);
	assert_int_equal(world->loop.count, 0);
	assert_null(world->store.watches);
	assert_int_equal(world->store.releases, world->store.finished);
}

static struct idem_guard *
guard_make(struct world *world, char request, struct host *host)
{
	struct idem_guard_request wanted = {.policy = world->policy, .wait_ms = world->wait_ms};
	struct idem_guard *guard = NULL;

	memset(wanted.id.b, 7, sizeof wanted.id.b);
	memset(wanted.fingerprint.b, request, sizeof wanted.fingerprint.b);
	assert_ok(idem_guard_new(&world->env, &wanted, &events, host, &guard));
	return guard;
}

static int
complete(struct idem_guard *guard, const char *text)
{
	return idem_guard_complete(guard, strdup(text), strlen(text));
}

/* What a new request is told now; its guard is freed, released if it was to execute. */
static enum idem_verdict
ask(struct world *world)
{
	struct host host = {0};
	uint64_t wait_ms = world->wait_ms;
	struct idem_guard *guard;
	enum idem_verdict verdict;

	world->wait_ms = 0;
	guard = guard_make(world, 'a', &host);
	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_status(guard));
	verdict = idem_guard_verdict(guard);
	if (verdict == IDEM_EXECUTE)
		assert_ok(idem_guard_release(guard));
	idem_guard_free(guard);
	world->wait_ms = wait_ms;
	return verdict;
}

TEST(an_execution_is_recorded_and_replayed_at_once)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host), *second;

	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	assert_int_equal(idem_guard_attempt(guard), 1);
	assert_ok(complete(guard, "answer"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	idem_guard_free(guard);
	second = guard_make(&world, 'a', &host);
	assert_ok(idem_guard_begin(second));
	assert_int_equal(idem_guard_verdict(second), IDEM_REPLAY);
	assert_memory_equal(idem_guard_found(second)->payload.data, "answer", 6);
	assert_int_equal(complete(second, "x"), IDEM_E_INVALID);
	idem_guard_free(second);
	assert_int_equal(host.decided + host.settled + host.lost, 0);
	assert_int_equal(world.store.calls, 3);
	assert_quiet(&world);
}

TEST(durations_of_zero_are_refused)
{
	WORLD(world);
	struct idem_guard_request request = {.policy = {0, 1, false}};
	struct idem_guard *guard;

	assert_int_equal(idem_guard_new(&world.env, &request, &events, NULL, &guard), IDEM_E_INVALID);
	request.policy = (struct idem_policy){1, 0, false};
	assert_int_equal(idem_guard_new(&world.env, &request, &events, NULL, &guard), IDEM_E_INVALID);
	idem_guard_free(NULL);
}

TEST(a_store_that_answers_later_calls_back_once)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.store.faults[0] = SIM_LATE;
	world.store.faults[1] = SIM_LATE;
	assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
	sim_pass(&world.loop, 9);
	assert_int_equal(host.decided, 0);
	sim_pass(&world.loop, 1);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	sim_pass(&world.loop, 10);
	assert_int_equal(host.settled, 1);
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	assert_int_equal(idem_guard_store_ms(guard), 20);
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(a_lease_is_renewed_while_the_host_executes)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);
	size_t calls;

	assert_ok(idem_guard_begin(guard));
	for (int i = 0; i < 20; i++) {
		sim_pass(&world.loop, 1000);
		assert_int_equal(ask(&world), IDEM_IN_PROGRESS);
	}
	calls = world.store.calls;
	assert_ok(complete(guard, "x"));
	assert_int_equal(world.store.calls, calls + 1); /* it knows the tag of the last renewal */
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_renewal_that_fails_is_tried_again_in_time)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.store.faults[1] = SIM_UNAVAILABLE;
	world.store.faults[2] = SIM_NEVER_BEFORE;
	assert_ok(idem_guard_begin(guard));
	sim_pass(&world.loop, 3600);
	assert_int_equal(ask(&world), IDEM_IN_PROGRESS);
	assert_ok(idem_guard_give_up(guard));
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_IN_DOUBT);
	assert_quiet(&world);
}

TEST(a_lost_lease_is_told_once_and_its_response_is_not_recorded)
{
	WORLD(world);
	struct host host = {0}, other = {0};
	struct idem_guard *stale, *owner;
	size_t calls;

	world.policy.retry_in_doubt = true;
	stale = guard_make(&world, 'a', &host);
	assert_ok(idem_guard_begin(stale));
	world.loop.now_ms += 5000; /* its process was stopped */
	owner = guard_make(&world, 'a', &other);
	assert_ok(idem_guard_begin(owner));
	assert_int_equal(idem_guard_attempt(owner), 2);
	sim_pass(&world.loop, 5000);
	assert_int_equal(host.lost, 1);
	calls = world.store.calls;
	assert_ok(complete(stale, "stale"));
	assert_int_equal(world.store.calls, calls); /* the store would say nothing new */
	assert_int_equal(idem_guard_settled_verdict(stale), IDEM_LOST);
	assert_ok(complete(owner, "fresh"));
	assert_int_equal(idem_guard_settled_verdict(owner), IDEM_RECORDED);
	idem_guard_free(stale);
	idem_guard_free(owner);
	assert_int_equal(other.lost, 0);
	assert_quiet(&world);
}

TEST(a_store_that_came_back_empty_gets_the_running_claims_again)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	memset(world.store.cells, 0, sizeof world.store.cells);
	sim_pass(&world.loop, 1500); /* a renewal */
	assert_int_equal(ask(&world), IDEM_IN_PROGRESS);
	memset(world.store.cells, 0, sizeof world.store.cells);
	assert_ok(complete(guard, "charged"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	assert_int_equal(host.lost, 0);
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

/* Begins a guard that executes, and records a response in its name. */
static struct idem_guard *
recorded_by_a_service(struct world *world, struct host *host)
{
	struct idem_guard *guard = guard_make(world, 'a', host);
	struct idem_claim claim;

	assert_int_equal(idem_guard_claimed(guard, &claim), IDEM_E_INVALID);
	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_claimed(guard, &claim));
	assert_int_equal(claim.attempt, 1);
	assert_int_equal(claim.ttl_ms, world->policy.ttl_ms);
	sim_pass(&world->loop, 2500); /* its lease was renewed */
	assert_true(sim_record_for(&world->store, &claim.id, claim.owner, "theirs"));
	return guard;
}

static void
assert_replay(const struct idem_guard *guard, const char *response)
{
	assert_ok(idem_guard_settled_status(guard));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_REPLAY);
	assert_int_equal(idem_guard_found(guard)->payload.len, strlen(response));
	assert_memory_equal(idem_guard_found(guard)->payload.data, response, strlen(response));
}

TEST(what_a_service_recorded_is_what_every_settlement_finds)
{
	for (int i = 0; i < 3; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = recorded_by_a_service(&world, &host);
		struct idem_claim claim;

		if (i == 0)
			assert_ok(complete(guard, "ours"));
		else
			assert_ok(i == 1 ? idem_guard_release(guard) : idem_guard_give_up(guard));
		assert_replay(guard, "theirs");
		assert_int_equal(idem_guard_claimed(guard, &claim), IDEM_E_INVALID);
		idem_guard_free(guard);
		assert_int_equal(ask(&world), IDEM_REPLAY);
		assert_quiet(&world);
	}
}

TEST(a_lease_is_not_renewed_when_its_service_has_recorded)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = recorded_by_a_service(&world, &host);
	size_t calls;

	sim_pass(&world.loop, 1000); /* the renewal that finds it */
	calls = world.store.calls;
	sim_pass(&world.loop, 30000);
	assert_int_equal(world.store.calls, calls);
	assert_int_equal(host.lost, 0);
	assert_ok(complete(guard, "ours"));
	assert_replay(guard, "theirs");
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_what_its_service_has_recorded_leaves_no_doubt)
{
	WORLD(world);
	struct host host = {0};

	idem_guard_free(recorded_by_a_service(&world, &host));
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

static void
wait_for_an_execution(bool can_watch, uint64_t expected_ms)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = guard_make(&world, 'a', &first_host), *waiter;

	world.store.can_watch = can_watch;
	world.wait_ms = 10000;
	assert_ok(idem_guard_begin(first));
	waiter = guard_make(&world, 'a', &host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 2550);
	assert_int_equal(host.decided, 0);
	assert_ok(complete(first, "x"));
	sim_hint(&world.store, &(struct idem_id){{7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
	                                          7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7}});
	sim_pass(&world.loop, expected_ms);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(waiter), IDEM_REPLAY);
	assert_in_range(idem_guard_waited_ms(waiter), 2550, 2550 + expected_ms);
	idem_guard_free(first);
	idem_guard_free(waiter);
	assert_quiet(&world);
}

TEST(a_waiter_is_woken_by_a_hint_or_by_the_net_poll)
{
	wait_for_an_execution(true, 0);
	wait_for_an_execution(false, 100);
}

TEST(a_waiter_asks_again_as_soon_as_it_watches)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = guard_make(&world, 'a', &first_host), *waiter;

	world.store.can_watch = true;
	world.wait_ms = 10000;
	assert_ok(idem_guard_begin(first));
	waiter = guard_make(&world, 'a', &host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	assert_ok(complete(first, "x")); /* as if between the claim and the watch: no hint comes */
	sim_pass(&world.loop, 0);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(waiter), IDEM_REPLAY);
	idem_guard_free(first);
	idem_guard_free(waiter);
	assert_quiet(&world);
}

TEST(a_waiter_asks_at_most_every_100_ms_and_ends_with_its_wait)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = guard_make(&world, 'a', &first_host), *waiter;
	size_t before;

	assert_ok(idem_guard_begin(first));
	world.wait_ms = 1000;
	waiter = guard_make(&world, 'a', &host);
	before = world.store.calls;
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 999);
	assert_int_equal(host.decided, 0);
	sim_pass(&world.loop, 1);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(waiter), IDEM_IN_PROGRESS);
	assert_in_range(idem_guard_lease_left_ms(waiter), 1, 3000);
	assert_in_range(world.store.calls - before, 2, 13); /* renewals of the first among them */
	idem_guard_free(waiter);
	idem_guard_free(first);
	sim_pass(&world.loop, 10000);
	assert_quiet(&world);
}

TEST(a_waiter_takes_over_from_a_dead_owner_under_retry)
{
	WORLD(world);
	struct host dead_host = {0}, host = {0};
	struct idem_guard *dead, *waiter;

	world.policy.retry_in_doubt = true;
	world.store.can_watch = true;
	dead = guard_make(&world, 'a', &dead_host);
	assert_ok(idem_guard_begin(dead));
	sim_timer_stop(&world.loop.base, world.loop.timers[0]); /* its process has died */
	world.wait_ms = 10000;
	waiter = guard_make(&world, 'a', &host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 3100);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(waiter), IDEM_EXECUTE);
	assert_int_equal(idem_guard_attempt(waiter), 2);
	assert_ok(idem_guard_give_up(waiter));
	idem_guard_free(waiter);
	idem_guard_free(dead);
	sim_pass(&world.loop, 10000);
	assert_quiet(&world);
}

TEST(a_claim_whose_reply_was_lost_is_asked_again_and_won)
{
	static const enum sim_fault faults[] = {SIM_LOSE_BEFORE, SIM_LOSE_AFTER};

	for (size_t i = 0; i < 2; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = guard_make(&world, 'a', &host);

		world.store.faults[0] = faults[i];
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		sim_pass(&world.loop, 50);
		assert_int_equal(host.decided, 1);
		assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
		assert_ok(idem_guard_release(guard));
		idem_guard_free(guard);
		assert_quiet(&world);
	}
}

TEST(a_claim_that_stays_in_doubt_is_refused_and_released_behind)
{
	static const enum sim_fault faults[] = {SIM_NEVER_BEFORE, SIM_NEVER_AFTER};

	for (size_t i = 0; i < 2; i++) {
		WORLD(world);
		struct host host = {.leave = true};
		struct idem_guard *guard = guard_make(&world, 'a', &host);

		world.store.faults[0] = faults[i];
		world.store.faults[1] = SIM_UNAVAILABLE;
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		sim_pass(&world.loop, 499);
		assert_int_equal(host.decided, 0);
		sim_pass(&world.loop, 1);
		assert_int_equal(host.decided, 1); /* and the host has freed it from inside */
		sim_pass(&world.loop, 1500);
		assert_int_equal(ask(&world), IDEM_EXECUTE);
		sim_pass(&world.loop, 1500); /* a release that finds nothing is repeated for the lease */
		assert_quiet(&world);
	}
}

/* Leaves a claim unanswered and its first release without effect.  Returns the claim, to be applied later. */
static struct idem_io
overtake_claim(struct world *world, struct host *host)
{
	struct idem_io claim;

	world->store.faults[world->store.calls] = SIM_NEVER_BEFORE;
	host->leave = true;
	assert_int_equal(idem_guard_begin(guard_make(world, 'a', host)), IDEM_PENDING);
	claim = *world->store.pending[0].io;
	sim_pass(&world->loop, 500);
	assert_int_equal(host->decided, 1);
	return claim;
}

TEST(a_claim_that_lands_after_its_release_is_released)
{
	for (uint64_t late_ms = 0; late_ms < 3000; late_ms += 333) {
		for (int corrects = 0; corrects < 2; corrects++) {
			WORLD(world);
			struct host host = {0};
			struct idem_io claim;

			if (corrects) {
				struct idem_guard *invalid = guard_make(&world, 'b', &host);

				assert_ok(idem_guard_begin(invalid));
				assert_ok(idem_guard_refuse(invalid, strdup("no"), 2));
				idem_guard_free(invalid);
			}
			claim = overtake_claim(&world, &host);
			claim.expect = sim_find(&world.store, &claim.id)->cell.tag;
			sim_pass(&world.loop, late_ms);
			sim_swap(&world.store, &claim);
			assert_true(claim.applied);
			sim_pass(&world.loop, 3000 - late_ms);
			assert_quiet(&world);
			assert_int_equal(ask(&world), IDEM_EXECUTE);
		}
	}
}

TEST(a_repeated_release_leaves_the_claim_of_a_retry_alone)
{
	WORLD(world);
	struct host host = {0}, other = {0};
	struct idem_guard *retry = guard_make(&world, 'a', &other);

	(void)overtake_claim(&world, &host);
	assert_ok(idem_guard_begin(retry));
	sim_pass(&world.loop, 1000);
	assert_int_equal(world.env.busy, 1);
	assert_int_equal(ask(&world), IDEM_IN_PROGRESS);
	assert_ok(complete(retry, "done"));
	idem_guard_free(retry);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_release_is_repeated_only_a_few_times_however_long_the_lease)
{
	WORLD(world);
	struct host host = {0};

	world.policy.lease_ms = 3600000;
	(void)overtake_claim(&world, &host);
	sim_pass(&world.loop, 8000);
	assert_quiet(&world);
	assert_int_equal(world.store.calls, 1 + 5); /* after 0, 1, 2, 4 and 8 seconds */
}

TEST(a_claim_in_doubt_stays_so_when_the_store_is_gone_afterwards)
{
	static const enum sim_fault faults[] = {SIM_UNAVAILABLE, SIM_FULL};

	for (size_t i = 0; i < 2; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = guard_make(&world, 'a', &host);

		world.store.faults[0] = SIM_LOSE_AFTER;
		for (size_t call = 1; call < 6; call++)
			world.store.faults[call] = faults[i];
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		sim_pass(&world.loop, 500);
		assert_int_equal(host.decided, 1);
		assert_int_equal(idem_guard_status(guard), IDEM_E_INDOUBT);
		idem_guard_free(guard);
		sim_pass(&world.loop, 3000);
		assert_int_equal(ask(&world), IDEM_EXECUTE);
		assert_quiet(&world);
	}
}

TEST(a_store_that_refuses_a_claim_is_told_at_once)
{
	static const enum sim_fault faults[] = {SIM_UNAVAILABLE, SIM_FULL};
	static const int statuses[] = {IDEM_E_UNAVAILABLE, IDEM_E_FULL};

	for (size_t i = 0; i < 2; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = guard_make(&world, 'a', &host);

		world.store.faults[0] = faults[i];
		assert_ok(idem_guard_begin(guard));
		assert_int_equal(idem_guard_status(guard), statuses[i]);
		assert_int_equal(idem_guard_verdict(guard), IDEM_UNDECIDED);
		idem_guard_free(guard);
		assert_quiet(&world);
	}
}

TEST(a_completion_that_fails_is_told_and_goes_on_behind)
{
	static const enum sim_fault faults[] = {SIM_UNAVAILABLE, SIM_FULL, SIM_NEVER_BEFORE, SIM_NEVER_AFTER};

	for (size_t i = 0; i < 4; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = guard_make(&world, 'a', &host);
		int rc;

		world.store.faults[1] = faults[i];
		for (size_t call = 2; call < 7; call++)
			world.store.faults[call] = i == 0 ? SIM_UNAVAILABLE : SIM_WORKS;
		assert_ok(idem_guard_begin(guard));
		rc = complete(guard, "x");
		assert_int_equal(rc, faults[i] == SIM_FULL ? IDEM_OK : IDEM_PENDING);
		sim_pass(&world.loop, 500);
		assert_true(idem_guard_settled_status(guard) < 0);
		assert_int_equal(host.settled, faults[i] == SIM_FULL ? 0 : 1);
		idem_guard_free(guard);
		sim_pass(&world.loop, 2400);
		assert_int_equal(ask(&world), IDEM_REPLAY);
		assert_quiet(&world);
	}
}

TEST(a_completion_outlasts_a_short_outage_before_its_host_is_told)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.store.faults[1] = SIM_UNAVAILABLE;
	world.store.faults[2] = SIM_UNAVAILABLE;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	sim_pass(&world.loop, 499);
	assert_int_equal(host.settled, 1);
	assert_ok(idem_guard_settled_status(guard));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(a_completion_that_never_succeeds_ends_with_its_lease)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	for (size_t i = 1; i < 20; i++)
		world.store.faults[i] = SIM_UNAVAILABLE;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	assert_quiet(&world);
	world.store.calls = 63;
	assert_int_equal(ask(&world), IDEM_IN_DOUBT);
}

TEST(a_record_that_is_too_long_may_be_replaced_by_a_shorter_one)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host), *second;

	world.store.faults[1] = SIM_FULL;
	assert_ok(idem_guard_begin(guard));
	assert_ok(complete(guard, "much too long"));
	assert_int_equal(idem_guard_settled_status(guard), IDEM_E_FULL);
	assert_ok(complete(guard, "short"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	assert_int_equal(complete(guard, "again"), IDEM_E_INVALID);
	idem_guard_free(guard);
	second = guard_make(&world, 'a', &host);
	assert_ok(idem_guard_begin(second));
	assert_int_equal(idem_guard_found(second)->payload.len, 5);
	idem_guard_free(second);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_unsettled_leaves_doubt)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_IN_DOUBT);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_during_its_completion_is_completed)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.store.faults[1] = SIM_LATE;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	idem_guard_free(guard);
	sim_pass(&world.loop, 10);
	assert_int_equal(host.settled, 0);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_during_its_claim_executes_nothing)
{
	static const enum sim_fault faults[] = {SIM_LATE, SIM_NEVER_AFTER, SIM_NEVER_BEFORE};

	for (size_t i = 0; i < 3; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = guard_make(&world, 'a', &host);

		world.store.faults[0] = faults[i];
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		idem_guard_free(guard);
		sim_pass(&world.loop, 600);
		assert_int_equal(host.decided, 0);
		assert_int_equal(ask(&world), IDEM_EXECUTE);
		sim_pass(&world.loop, 3000);
		assert_quiet(&world);
	}
}

TEST(a_host_that_leaves_while_it_waits_is_forgotten)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = guard_make(&world, 'a', &first_host), *waiter;

	world.store.can_watch = true;
	assert_ok(idem_guard_begin(first));
	world.wait_ms = 5000;
	waiter = guard_make(&world, 'a', &host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 50);
	idem_guard_free(waiter);
	assert_null(world.store.watches);
	assert_ok(complete(first, "x"));
	idem_guard_free(first);
	assert_int_equal(host.decided, 0);
	assert_quiet(&world);
}

static int
no_random(void *data, void *buf, size_t len)
{
	(void)data;
	(void)buf;
	(void)len;
	return IDEM_E_RANDOM;
}

TEST(without_randomness_nothing_is_executed_or_written)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.env.random = no_random;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_status(guard), IDEM_E_RANDOM);
	idem_guard_free(guard);
	assert_int_equal(world.store.calls, 0);
	assert_quiet(&world);
}

TEST(a_completion_waits_for_randomness)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	world.env.random = no_random;
	world.env.spare_random_len = 0;
	assert_ok(complete(guard, "x"));
	assert_int_equal(idem_guard_settled_status(guard), IDEM_E_RANDOM);
	idem_guard_free(guard);
	sim_pass(&world.loop, 1500);
	world.env.random = sim_random;
	sim_pass(&world.loop, 1000);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_child_of_fork_shares_no_tag_with_its_parent)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host), *second;
	struct idem_tag of_child;
	const struct idem_tag *tag;
	struct idem_id id;
	int pipes[2];
	pid_t child;

	world.env.random = NULL;
	assert_ok(idem_guard_begin(guard)); /* and the environment has bytes to spare */
	assert_ok(idem_guard_release(guard));
	idem_guard_free(guard);
	assert_int_equal(pipe(pipes), 0);
	child = fork();
	second = guard_make(&world, 'a', &host);
	assert_ok(idem_guard_begin(second));
	memset(id.b, 7, sizeof id.b);
	tag = &sim_find(&world.store, &id)->cell.tag;
	if (child == 0)
		_exit(write(pipes[1], tag, sizeof *tag) != sizeof *tag);
	assert_true(child > 0);
	assert_int_equal(read(pipes[0], &of_child, sizeof of_child), sizeof of_child);
	assert_int_equal(waitpid(child, NULL, 0), child);
	assert_false(idem_tag_is_zero(&of_child));
	assert_false(idem_tag_same_owner(&of_child, tag));
	assert_ok(idem_guard_release(second));
	idem_guard_free(second);
	assert_int_equal(close(pipes[0]) + close(pipes[1]), 0);
	assert_quiet(&world);
}

/* ---- what a host that counts is told ---- */

struct counts {
	struct idem_guard_meter meter;
	struct sim_loop *loop;
	int ops, waits, waiting;
	struct {
		enum idem_verb verb;
		int status;
		enum idem_verdict verdict;
		uint64_t took_us;
	} last;
};

static uint64_t
meter_now(struct idem_guard_meter *meter)
{
	return 1000 * ((struct counts *)meter)->loop->now_ms;
}

static void
meter_op(struct idem_guard_meter *meter, const struct idem_op *op, uint64_t took_us)
{
	struct counts *counts = (struct counts *)meter;

	counts->ops++;
	counts->last.verb = op->verb;
	counts->last.status = op->status;
	counts->last.verdict = op->verdict;
	counts->last.took_us = took_us;
}

static void
meter_wait_began(struct idem_guard_meter *meter)
{
	struct counts *counts = (struct counts *)meter;

	counts->waits++;
	counts->waiting++;
}

static void
meter_wait_ended(struct idem_guard_meter *meter)
{
	((struct counts *)meter)->waiting--;
}

#define COUNTS(counts, world)                                                                                \
	struct counts counts = {.meter = {meter_now, meter_op, meter_wait_began, meter_wait_ended},          \
	                        .loop = &(world).loop};                                                      \
	(world).env.meter = &counts.meter

TEST(a_meter_hears_of_each_operation_and_how_long_it_took)
{
	WORLD(world);
	COUNTS(counts, world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	world.store.faults[0] = SIM_LATE;
	assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
	assert_int_equal(counts.ops, 0);
	sim_pass(&world.loop, 10);
	assert_int_equal(counts.ops, 1);
	assert_int_equal(counts.last.verb, IDEM_CLAIM);
	assert_int_equal(counts.last.verdict, IDEM_EXECUTE);
	assert_int_equal(counts.last.took_us, 10000);
	sim_pass(&world.loop, 1000); /* a third of the lease */
	assert_int_equal(counts.ops, 2);
	assert_int_equal(counts.last.verb, IDEM_RENEW);
	world.store.faults[2] = SIM_FULL;
	assert_ok(complete(guard, "answer"));
	assert_int_equal(counts.last.verb, IDEM_COMPLETE);
	assert_int_equal(counts.last.status, IDEM_E_FULL);
	idem_guard_free(guard);
	sim_pass(&world.loop, 1000); /* behind the host */
	assert_int_equal(counts.ops, 4);
	assert_int_equal(counts.last.status, IDEM_OK);
	assert_int_equal(counts.waits, 0);
	assert_quiet(&world);
}

TEST(a_meter_hears_that_a_waiter_waits_until_it_is_decided_or_leaves)
{
	WORLD(world);
	COUNTS(counts, world);
	struct host first_host = {0}, host = {0}, other_host = {0};
	struct idem_guard *first = guard_make(&world, 'a', &first_host), *waiter, *leaver;

	assert_ok(idem_guard_begin(first));
	world.wait_ms = 1000;
	waiter = guard_make(&world, 'a', &host);
	leaver = guard_make(&world, 'a', &other_host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	assert_int_equal(idem_guard_begin(leaver), IDEM_PENDING);
	assert_int_equal(counts.waiting, 2);
	idem_guard_free(leaver);
	assert_int_equal(counts.waiting, 1);
	sim_pass(&world.loop, 1000);
	assert_int_equal(host.decided, 1);
	assert_int_equal(counts.waiting, 0);
	assert_int_equal(counts.waits, 2);
	assert_ok(idem_guard_release(first));
	idem_guard_free(first);
	idem_guard_free(waiter);
	assert_int_equal(counts.waiting, 0);
	assert_quiet(&world);
}

/* A guard that has found a doubt. */
static struct idem_guard *
doubting(struct world *world, struct host *host)
{
	struct host gone = {0};
	struct idem_guard *guard = guard_make(world, 'a', &gone);

	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_give_up(guard));
	idem_guard_free(guard);
	guard = guard_make(world, 'a', host);
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_IN_DOUBT);
	return guard;
}

static int
resolve_done(struct idem_guard *guard, const char *text)
{
	return idem_guard_resolve_done(guard, strdup(text), strlen(text));
}

TEST(a_doubt_is_resolved_by_its_response)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = doubting(&world, &host);

	assert_ok(resolve_done(guard, "charged"));
	assert_ok(idem_guard_status(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_REPLAY);
	assert_memory_equal(idem_guard_found(guard)->payload.data, "charged", 7);
	assert_int_equal(resolve_done(guard, "again"), IDEM_E_INVALID);
	assert_int_equal(idem_guard_resolve_retry(guard), IDEM_E_INVALID);
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_int_equal(host.decided, 0);
	assert_quiet(&world);
}

TEST(a_doubt_is_resolved_by_executing_again)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = doubting(&world, &host);

	assert_ok(idem_guard_resolve_retry(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	assert_int_equal(idem_guard_attempt(guard), 2);
	sim_pass(&world.loop, 10000); /* its lease is renewed */
	assert_int_equal(ask(&world), IDEM_IN_PROGRESS);
	assert_ok(complete(guard, "second"));
	idem_guard_free(guard);
	assert_int_equal(ask(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(only_a_doubt_can_be_resolved)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_make(&world, 'a', &host);

	assert_int_equal(resolve_done(guard, "x"), IDEM_E_INVALID);
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(resolve_done(guard, "x"), IDEM_E_INVALID);
	assert_int_equal(idem_guard_resolve_retry(guard), IDEM_E_INVALID);
	assert_ok(idem_guard_release(guard));
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(of_two_that_resolve_one_executes_and_the_other_waits_for_it)
{
	WORLD(world);
	struct host one_host = {0}, other_host = {0};
	struct idem_guard *one, *other;

	world.wait_ms = 2000;
	one = doubting(&world, &one_host);
	other = guard_make(&world, 'a', &other_host);
	assert_ok(idem_guard_begin(other));
	assert_ok(idem_guard_resolve_retry(one));
	assert_int_equal(idem_guard_verdict(one), IDEM_EXECUTE);
	assert_int_equal(idem_guard_resolve_retry(other), IDEM_PENDING);
	sim_pass(&world.loop, 1000);
	assert_int_equal(other_host.decided, 0);
	assert_ok(complete(one, "second"));
	sim_pass(&world.loop, 1000);
	assert_int_equal(other_host.decided, 1);
	assert_int_equal(idem_guard_verdict(other), IDEM_REPLAY);
	assert_memory_equal(idem_guard_found(other)->payload.data, "second", 6);
	assert_true(idem_guard_waited_ms(other) >= 1000);
	idem_guard_free(one);
	idem_guard_free(other);
	assert_quiet(&world);
}

TEST(a_resolution_without_room_may_be_followed_by_a_shorter_one)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = doubting(&world, &host);

	world.store.faults[world.store.calls] = SIM_FULL;
	assert_ok(resolve_done(guard, "a long response"));
	assert_int_equal(idem_guard_status(guard), IDEM_E_FULL);
	assert_int_equal(idem_guard_verdict(guard), IDEM_UNDECIDED);
	assert_ok(resolve_done(guard, "short"));
	assert_ok(idem_guard_status(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_REPLAY);
	assert_memory_equal(idem_guard_found(guard)->payload.data, "short", 5);
	idem_guard_free(guard);
	assert_quiet(&world);
}

/* What a resolution meets, whether its host waits for it, and what a retry is told in the end. */
static void
resolve_badly(bool done, enum sim_fault fault, bool leave, enum idem_verdict later)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = doubting(&world, &host);
	int rc;

	world.store.faults[world.store.calls] = fault;
	rc = done ? resolve_done(guard, "charged") : idem_guard_resolve_retry(guard);
	if (leave) {
		idem_guard_free(guard);
		sim_pass(&world.loop, 10000);
		assert_int_equal(host.decided, 0);
	} else {
		sim_pass(&world.loop, 10000);
		assert_int_equal(host.decided, rc == IDEM_PENDING);
		idem_guard_free(guard);
	}
	sim_pass(&world.loop, 10000);
	assert_int_equal(ask(&world), later);
	assert_quiet(&world);
}

TEST(a_failing_store_never_turns_a_doubt_into_a_wrong_answer)
{
	for (int leave = 0; leave < 2; leave++) {
		resolve_badly(true, SIM_UNAVAILABLE, leave == 1, IDEM_REPLAY);
		resolve_badly(true, SIM_NEVER_BEFORE, leave == 1, IDEM_IN_DOUBT);
		resolve_badly(true, SIM_NEVER_AFTER, leave == 1, IDEM_REPLAY);
		resolve_badly(false, SIM_UNAVAILABLE, leave == 1, IDEM_IN_DOUBT);
		resolve_badly(false, SIM_NEVER_BEFORE, leave == 1, IDEM_IN_DOUBT);
		resolve_badly(false, SIM_NEVER_AFTER, leave == 1, IDEM_IN_DOUBT);
	}
}

/* A request for which version 0.1 may have recorded the fingerprint 'z' or 'a'. */
static struct idem_guard *
guard_with_former(struct world *world, char request, struct host *host)
{
	struct idem_guard *guard = guard_make(world, request, host);
	struct idem_former_fingerprints former = {.count = 2};

	memset(former.each[0].b, 'z', IDEM_FINGERPRINT_LEN);
	memset(former.each[1].b, 'a', IDEM_FINGERPRINT_LEN);
	idem_guard_set_former(guard, &former);
	return guard;
}

/* Replaces the key's cell, as another gateway would.  Its payload is the letter of its request. */
static const struct idem_cell *
plant(struct world *world, enum idem_state state, char request)
{
	struct sim_cell *slot;
	struct idem_id id;

	memset(id.b, 7, sizeof id.b);
	slot = sim_find(&world->store, &id);
	*slot = (struct sim_cell){.id = id, .stamp_ms = world->loop.now_ms, .payload = {(uint8_t)request}};
	if (state != IDEM_ABSENT) {
		slot->cell = (struct idem_cell){.state = state,
		                                .attempt = 1,
		                                .lease_ms = 3000,
		                                .retain_ms = 60000,
		                                .payload = {slot->payload, 1}};
		memset(slot->cell.fingerprint.b, request, IDEM_FINGERPRINT_LEN);
		assert_ok(sim_random(&world->seed, slot->cell.tag.b, IDEM_TAG_LEN));
	}
	return &slot->cell;
}

static enum idem_verdict
verdict_for(enum idem_state state, char request, bool retry)
{
	if (state == IDEM_ABSENT)
		return IDEM_EXECUTE;
	if (request == 'x')
		return IDEM_MISMATCH;
	if (state == IDEM_DOUBT)
		return retry ? IDEM_EXECUTE : IDEM_IN_DOUBT;
	return state == IDEM_STORED ? IDEM_REPLAY : IDEM_IN_PROGRESS;
}

/* The claim finds an old record, which is replaced before its response is read. */
static void
change_during_the_read(enum idem_state state, char request, bool retry, enum sim_fault fault)
{
	WORLD(world);
	struct host host = {0};
	const struct idem_cell *cell;
	struct idem_guard *guard;
	struct idem_tag planted;

	world.policy.retry_in_doubt = retry;
	world.store.faults[1] = SIM_LATE;
	world.store.faults[2] = fault;
	guard = guard_with_former(&world, 'n', &host);
	plant(&world, IDEM_STORED, 'a');
	assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
	cell = plant(&world, state, request);
	planted = cell->tag;
	while (sim_fire_next(&world.loop, 1900))
		if (cell->state != IDEM_ABSENT && memcmp(&cell->tag, &planted, sizeof planted) != 0)
			assert_int_equal(cell->fingerprint.b[0], 'n');
	assert_int_equal(host.decided, 1);
	if (fault < SIM_UNAVAILABLE || idem_guard_status(guard) == IDEM_OK)
		assert_int_equal(idem_guard_verdict(guard), verdict_for(state, request, retry));
	if (idem_guard_verdict(guard) == IDEM_REPLAY) {
		assert_int_equal(idem_guard_found(guard)->payload.len, 1);
		assert_memory_equal(idem_guard_found(guard)->payload.data, &request, 1);
	}
	if (idem_guard_verdict(guard) == IDEM_EXECUTE) {
		assert_int_equal(cell->state, IDEM_LOCKED);
		assert_int_equal(cell->attempt, state == IDEM_DOUBT ? 2 : 1);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 10000);
	if (verdict_for(state, request, retry) != IDEM_EXECUTE)
		assert_memory_equal(&cell->tag, &planted, sizeof planted);
	assert_quiet(&world);
}

TEST(a_former_fingerprint_is_compared_and_never_written)
{
	for (enum idem_state found = IDEM_ABSENT; found <= IDEM_DOUBT; found++)
		for (const char *request = "aznx"; *request != '\0'; request++)
			for (enum sim_fault fault = SIM_WORKS; fault < SIM_FAULTS; fault++) {
				change_during_the_read(found, *request, false, fault);
				change_during_the_read(found, *request, true, fault);
			}
}

TEST(a_duplicate_of_an_old_execution_gets_its_response_or_its_key)
{
	for (int released = 0; released < 2; released++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *old = guard_make(&world, 'a', &host), *guard;

		world.wait_ms = 1000;
		guard = guard_with_former(&world, 'n', &host);
		assert_ok(idem_guard_begin(old));
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		assert_ok(released ? idem_guard_release(old) : complete(old, "old"));
		sim_pass(&world.loop, 200);
		assert_int_equal(idem_guard_verdict(guard), released ? IDEM_EXECUTE : IDEM_REPLAY);
		assert_int_equal(ask(&world), released ? IDEM_MISMATCH : IDEM_REPLAY);
		idem_guard_free(old);
		idem_guard_free(guard);
		assert_quiet(&world);
	}
}

static void
resolve_old_doubt(bool done, bool owner_returns)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *old = guard_make(&world, 'a', &host),
			  *guard = guard_with_former(&world, 'n', &host);

	assert_ok(idem_guard_begin(old));
	world.loop.now_ms += 4000; /* the owner stalls beyond its lease */
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_IN_DOUBT);
	if (owner_returns)
		assert_ok(complete(old, "old"));
	assert_ok(done ? resolve_done(guard, "new") : idem_guard_resolve_retry(guard));
	assert_int_equal(idem_guard_verdict(guard), done || owner_returns ? IDEM_REPLAY : IDEM_EXECUTE);
	if (done || owner_returns)
		assert_memory_equal(idem_guard_found(guard)->payload.data, owner_returns ? "old" : "new", 3);
	assert_int_equal(ask(&world), owner_returns ? IDEM_REPLAY : IDEM_MISMATCH);
	idem_guard_free(old);
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(an_old_doubt_is_resolved_with_the_new_fingerprint_unless_its_owner_returns)
{
	for (unsigned n = 0; n < 4; n++)
		resolve_old_doubt(n & 1, n & 2);
}

TEST(a_refusal_with_a_former_fingerprint_can_be_corrected)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *old = guard_make(&world, 'a', &host),
			  *guard = guard_with_former(&world, 'n', &host);

	assert_ok(idem_guard_begin(old));
	assert_ok(idem_guard_refuse(old, strdup("no"), 2));
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	idem_guard_free(old);
	idem_guard_free(guard);
	assert_quiet(&world);
}

/* The store fails at once, or during a wait, the read of an old record, or a takeover. */
TEST(a_failed_claim_tells_whether_it_saw_the_key_in_use)
{
	for (enum idem_state found = IDEM_ABSENT; found <= IDEM_DOUBT; found++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard;

		world.wait_ms = 1000;
		world.policy.retry_in_doubt = true;
		world.store.faults[found == IDEM_ABSENT ? 0 : 1] = SIM_UNAVAILABLE;
		plant(&world, found, 'a');
		guard = guard_with_former(&world, 'n', &host);
		if (idem_guard_begin(guard) == IDEM_PENDING)
			sim_pass(&world.loop, 200);
		assert_int_equal(idem_guard_status(guard), IDEM_E_UNAVAILABLE);
		assert_int_equal(idem_guard_key_used(guard), found != IDEM_ABSENT);
		idem_guard_free(guard);
		assert_quiet(&world);
	}
}

/* ---- a former id ---- */

static const struct idem_id *
id_of(char letter)
{
	static struct idem_id id;

	memset(id.b, letter, sizeof id.b);
	return &id;
}

/* Its former id is the one of guard_make() and plant(). */
static struct idem_guard *
guard_with_former_id(struct world *world, struct host *host)
{
	struct idem_guard_request wanted = {.id = *id_of('n'), .policy = world->policy};
	struct idem_former_fingerprints former = {.count = 1};
	struct idem_guard *guard = NULL;

	memset(wanted.fingerprint.b, 'a', sizeof wanted.fingerprint.b);
	memset(former.each[0].b, 'o', sizeof former.each[0].b);
	assert_ok(idem_guard_new(&world->env, &wanted, &events, host, &guard));
	idem_guard_set_former(guard, &former);
	idem_guard_set_former_id(guard, id_of(7));
	return guard;
}

/* A lock's lease is over.  The faults meet the nth call of the store and the one after it. */
static void
claim_beside_former_cell(enum idem_state state, char request, bool retry, size_t nth, unsigned faults)
{
	WORLD(world);
	struct host host = {0};
	const struct idem_cell *former = plant(&world, state, request), before = *former;
	enum idem_verdict wanted =
		verdict_for(state == IDEM_LOCKED ? IDEM_DOUBT : state, request == 'o' ? 'a' : request, retry);
	struct idem_guard *guard;

	world.loop.now_ms += 4000;
	world.policy.retry_in_doubt = retry;
	world.store.faults[nth] = faults % SIM_FAULTS;
	world.store.faults[nth + 1] = faults / SIM_FAULTS;
	guard = guard_with_former_id(&world, &host);
	if (idem_guard_begin(guard) == IDEM_PENDING)
		sim_pass(&world.loop, 600);
	assert_true(idem_guard_status(guard) == IDEM_OK || faults != 0);
	assert_int_equal(idem_guard_verdict(guard),
	                 idem_guard_status(guard) == IDEM_OK ? wanted : IDEM_UNDECIDED);
	if (idem_guard_verdict(guard) == IDEM_EXECUTE) {
		assert_int_equal(idem_guard_attempt(guard), state == IDEM_ABSENT ? 1 : 2);
		assert_int_not_equal(former->state == IDEM_LOCKED, state != IDEM_ABSENT);
		assert_memory_equal(idem_guard_found_id(guard), id_of('n'), IDEM_ID_LEN);
	} else if (idem_guard_verdict(guard) == IDEM_REPLAY) {
		assert_memory_equal(idem_guard_found(guard)->payload.data, &request, 1);
		assert_memory_equal(idem_guard_found_id(guard), id_of(7), IDEM_ID_LEN);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	if (wanted != IDEM_EXECUTE)
		assert_int_equal(sim_find(&world.store, id_of('n'))->cell.state, IDEM_ABSENT);
	if (wanted != IDEM_EXECUTE || state != IDEM_LOCKED)
		assert_memory_equal(&sim_find(&world.store, id_of(7))->cell.tag, &before.tag, IDEM_TAG_LEN);
	assert_quiet(&world);
}

TEST(a_cell_under_the_former_id_decides_whatever_two_faults_the_store_has)
{
	for (enum idem_state found = IDEM_ABSENT; found <= IDEM_DOUBT; found++)
		for (unsigned n = 0; n < 6; n++)
			for (size_t nth = 0; nth < 6; nth++)
				for (unsigned faults = 0; faults < SIM_FAULTS * SIM_FAULTS; faults++)
					claim_beside_former_cell(found, "aox"[n / 2], n & 1, nth, faults);
}

/* ---- trust ---- */

static struct idem_guard *
guard_with_trust(struct world *world, enum idem_trust trust, char request, struct host *host)
{
	struct idem_guard *guard = guard_make(world, request, host);

	idem_guard_set_trust(guard, trust, IDEM_TRUST_ANY);
	if (idem_guard_begin(guard) == IDEM_PENDING)
		sim_pass(&world->loop, 600);
	return guard;
}

static void
claim_beside_other_trust(enum idem_trust first, enum idem_trust second, char request, unsigned faults)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = guard_with_trust(&world, first, 'a', &host);

	assert_ok(complete(guard, "first"));
	idem_guard_free(guard);
	world.store.faults[world.store.calls] = faults % SIM_FAULTS;
	world.store.faults[world.store.calls + 1] = faults / SIM_FAULTS;
	guard = guard_with_trust(&world, second, request, &host);
	assert_true(idem_guard_status(guard) == IDEM_OK || faults != 0);
	if (idem_guard_status(guard) == IDEM_OK) {
		assert_int_equal(idem_guard_verdict(guard), IDEM_MISMATCH);
		assert_true(idem_guard_met_other_trust(guard));
		assert_int_equal(idem_guard_found(guard)->payload.len, 0);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	assert_memory_equal(sim_find(&world.store, id_of(7))->cell.payload.data, "first", 5);
	assert_quiet(&world);
}

TEST(verified_and_unverified_callers_stay_apart_whatever_two_faults_the_store_has)
{
	for (unsigned n = 0; n < 2 * SIM_FAULTS * SIM_FAULTS; n++) {
		claim_beside_other_trust(IDEM_TRUST_VERIFIED, IDEM_TRUST_UNVERIFIED, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_VERIFIED, IDEM_TRUST_COMPETING, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_ANY, IDEM_TRUST_SUSPECT, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_COMPETING, IDEM_TRUST_VERIFIED, "ax"[n % 2], n / 2);
	}
}
