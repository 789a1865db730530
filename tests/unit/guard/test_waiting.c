/* A duplicate waits for the running execution. */
#include "world.h"

static void
wait_for_an_execution(bool can_watch, uint64_t expected_ms)
{
	WORLD(world);
	struct host first_host = {0}, host = {0};
	struct idem_guard *first = make_guard(&world, 'a', &first_host), *waiter;

	world.store.can_watch = can_watch;
	world.wait_ms = 10000;
	assert_ok(idem_guard_begin(first));
	waiter = make_guard(&world, 'a', &host);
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
	struct idem_guard *first = make_guard(&world, 'a', &first_host), *waiter;

	world.store.can_watch = true;
	world.wait_ms = 10000;
	assert_ok(idem_guard_begin(first));
	waiter = make_guard(&world, 'a', &host);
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
	struct idem_guard *first = make_guard(&world, 'a', &first_host), *waiter;
	size_t before;

	assert_ok(idem_guard_begin(first));
	world.wait_ms = 1000;
	waiter = make_guard(&world, 'a', &host);
	before = world.store.calls;
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	sim_pass(&world.loop, 999);
	assert_int_equal(host.decided, 0);
	sim_pass(&world.loop, 1);
	assert_int_equal(host.decided, 1);
	assert_int_equal(idem_guard_verdict(waiter), IDEM_IN_PROGRESS);
	assert_in_range(idem_guard_lease_left_ms(waiter), 1, 3000);
	assert_in_range(world.store.calls - before, 2, 13); /* includes the first guard's renewals */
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
	dead = make_guard(&world, 'a', &dead_host);
	assert_ok(idem_guard_begin(dead));
	sim_timer_stop(&world.loop.base, world.loop.timers[0]); /* its process has died */
	world.wait_ms = 10000;
	waiter = make_guard(&world, 'a', &host);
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
