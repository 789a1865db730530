/* The host frees its guard before the guard has finished. */
#include "world.h"

TEST(a_host_that_leaves_unsettled_leaves_doubt)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	idem_guard_free(guard);
	assert_int_equal(probe_verdict(&world), IDEM_IN_DOUBT);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_during_its_completion_is_completed)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	world.store.faults[1] = SIM_LATE;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	idem_guard_free(guard);
	sim_pass(&world.loop, 10);
	assert_int_equal(host.settled, 0);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_during_its_claim_executes_nothing)
{
	static const enum sim_fault faults[] = {SIM_LATE, SIM_NEVER_AFTER, SIM_NEVER_BEFORE};

	for (size_t i = 0; i < 3; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = make_guard(&world, 'a', &host);

		world.store.faults[0] = faults[i];
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		idem_guard_free(guard);
		sim_pass(&world.loop, 600);
		assert_int_equal(host.decided, 0);
		assert_int_equal(probe_verdict(&world), IDEM_EXECUTE);
		sim_pass(&world.loop, 3000);
		assert_quiet(&world);
	}
}

TEST(a_host_that_leaves_while_it_waits_is_forgotten)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = make_guard(&world, 'a', &first_host), *waiter;

	world.store.can_watch = true;
	assert_ok(idem_guard_begin(first));
	world.wait_ms = 5000;
	waiter = make_guard(&world, 'a', &host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 50);
	idem_guard_free(waiter);
	assert_null(world.store.watches);
	assert_ok(complete(first, "x"));
	idem_guard_free(first);
	assert_int_equal(host.decided, 0);
	assert_quiet(&world);
}
