/* The store fails while a guard records its response. */
#include "world.h"

TEST(a_completion_that_fails_is_told_and_goes_on_behind)
{
	static const enum sim_fault faults[] = {SIM_UNAVAILABLE, SIM_FULL, SIM_NEVER_BEFORE, SIM_NEVER_AFTER};

	for (size_t i = 0; i < 4; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = make_guard(&world, 'a', &host);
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
		assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
		assert_quiet(&world);
	}
}

TEST(a_completion_outlasts_a_short_outage_before_its_host_is_told)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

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
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	for (size_t i = 1; i < 20; i++)
		world.store.faults[i] = SIM_UNAVAILABLE;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(complete(guard, "x"), IDEM_PENDING);
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	assert_quiet(&world);
	world.store.calls = 63;
	assert_int_equal(probe_verdict(&world), IDEM_IN_DOUBT);
}

TEST(a_record_that_is_too_long_may_be_replaced_by_a_shorter_one)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host), *second;

	world.store.faults[1] = SIM_FULL;
	assert_ok(idem_guard_begin(guard));
	assert_ok(complete(guard, "much too long"));
	assert_int_equal(idem_guard_settled_status(guard), IDEM_E_FULL);
	assert_ok(complete(guard, "short"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	assert_int_equal(complete(guard, "again"), IDEM_E_INVALID);
	idem_guard_free(guard);
	second = make_guard(&world, 'a', &host);
	assert_ok(idem_guard_begin(second));
	assert_int_equal(idem_guard_found(second)->payload.len, 5);
	idem_guard_free(second);
	assert_quiet(&world);
}
