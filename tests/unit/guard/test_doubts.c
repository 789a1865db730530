/* A host resolves a key that is in doubt. */
#include "world.h"

/* Leaves the key in doubt, and begins a guard that finds it so. */
static struct idem_guard *
begin_in_doubt(struct world *world, struct host *host)
{
	struct host gone = {0};
	struct idem_guard *guard = make_guard(world, 'a', &gone);

	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_give_up(guard));
	idem_guard_free(guard);
	guard = make_guard(world, 'a', host);
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_IN_DOUBT);
	return guard;
}

TEST(a_doubt_is_resolved_by_its_response)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = begin_in_doubt(&world, &host);

	assert_ok(resolve_done(guard, "charged"));
	assert_ok(idem_guard_status(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_REPLAY);
	assert_memory_equal(idem_guard_found(guard)->payload.data, "charged", 7);
	assert_int_equal(resolve_done(guard, "again"), IDEM_E_INVALID);
	assert_int_equal(idem_guard_resolve_retry(guard), IDEM_E_INVALID);
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_int_equal(host.decided, 0);
	assert_quiet(&world);
}

TEST(a_doubt_is_resolved_by_executing_again)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = begin_in_doubt(&world, &host);

	assert_ok(idem_guard_resolve_retry(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	assert_int_equal(idem_guard_attempt(guard), 2);
	sim_pass(&world.loop, 10000); /* its lease is renewed */
	assert_int_equal(probe_verdict(&world), IDEM_IN_PROGRESS);
	assert_ok(complete(guard, "second"));
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(only_a_doubt_can_be_resolved)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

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
	one = begin_in_doubt(&world, &one_host);
	other = make_guard(&world, 'a', &other_host);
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
	struct idem_guard *guard = begin_in_doubt(&world, &host);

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

/*
 * Resolves a doubt while the store has the fault, and asserts that a later retry gets the verdict `later`.
 * With `leave`, the host does not wait for the resolution.
 */
static void
resolve_with_fault(bool done, enum sim_fault fault, bool leave, enum idem_verdict later)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = begin_in_doubt(&world, &host);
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
	assert_int_equal(probe_verdict(&world), later);
	assert_quiet(&world);
}

TEST(a_failing_store_never_turns_a_doubt_into_a_wrong_answer)
{
	for (int leave = 0; leave < 2; leave++) {
		resolve_with_fault(true, SIM_UNAVAILABLE, leave == 1, IDEM_REPLAY);
		resolve_with_fault(true, SIM_NEVER_BEFORE, leave == 1, IDEM_IN_DOUBT);
		resolve_with_fault(true, SIM_NEVER_AFTER, leave == 1, IDEM_REPLAY);
		resolve_with_fault(false, SIM_UNAVAILABLE, leave == 1, IDEM_IN_DOUBT);
		resolve_with_fault(false, SIM_NEVER_BEFORE, leave == 1, IDEM_IN_DOUBT);
		resolve_with_fault(false, SIM_NEVER_AFTER, leave == 1, IDEM_IN_DOUBT);
	}
}
