/* A guard renews its lease while the host executes, and notices when it has lost it. */
#include "world.h"

TEST(a_lease_is_renewed_while_the_host_executes)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);
	size_t calls;

	assert_ok(idem_guard_begin(guard));
	for (int i = 0; i < 20; i++) {
		sim_pass(&world.loop, 1000);
		assert_int_equal(probe_verdict(&world), IDEM_IN_PROGRESS);
	}
	calls = world.store.calls;
	assert_ok(complete(guard, "x"));
	assert_int_equal(world.store.calls, calls + 1); /* it knows the tag of the last renewal */
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_renewal_that_fails_is_tried_again_in_time)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	world.store.faults[1] = SIM_UNAVAILABLE;
	world.store.faults[2] = SIM_NEVER_BEFORE;
	assert_ok(idem_guard_begin(guard));
	sim_pass(&world.loop, 3600);
	assert_int_equal(probe_verdict(&world), IDEM_IN_PROGRESS);
	assert_ok(idem_guard_give_up(guard));
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_IN_DOUBT);
	assert_quiet(&world);
}

TEST(a_lost_lease_is_told_once_and_its_response_is_not_recorded)
{
	WORLD(world);
	struct host host = {0}, other = {0};
	struct idem_guard *stale, *owner;
	size_t calls;

	world.policy.retry_in_doubt = true;
	stale = make_guard(&world, 'a', &host);
	assert_ok(idem_guard_begin(stale));
	world.loop.now_ms += 5000; /* its process was stopped */
	owner = make_guard(&world, 'a', &other);
	assert_ok(idem_guard_begin(owner));
	assert_int_equal(idem_guard_attempt(owner), 2);
	sim_pass(&world.loop, 5000);
	assert_int_equal(host.lost, 1);
	calls = world.store.calls;
	assert_ok(complete(stale, "stale"));
	assert_int_equal(world.store.calls, calls); /* the guard knows that the lease is lost */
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
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	memset(world.store.cells, 0, sizeof world.store.cells);
	sim_pass(&world.loop, 1500); /* a renewal */
	assert_int_equal(probe_verdict(&world), IDEM_IN_PROGRESS);
	memset(world.store.cells, 0, sizeof world.store.cells);
	assert_ok(complete(guard, "charged"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	assert_int_equal(host.lost, 0);
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}
