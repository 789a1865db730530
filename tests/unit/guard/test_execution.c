/* A guard claims a key, executes, and records a response that the next request replays. */
#include "world.h"

TEST(an_execution_is_recorded_and_replayed_at_once)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host), *second;

	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	assert_int_equal(idem_guard_attempt(guard), 1);
	assert_ok(complete(guard, "answer"));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_RECORDED);
	idem_guard_free(guard);
	second = make_guard(&world, 'a', &host);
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
	struct idem_guard *guard = make_guard(&world, 'a', &host);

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
