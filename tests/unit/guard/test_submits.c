/* Requests without a key, over a store that fails in every way. */
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define CLICKS 4

static struct idem_guard *
click(struct world *world, char caller, char request)
{
	static const struct idem_submit submit = {.window_ms = 60000};
	static struct host host;
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id(caller),
	                    .policy = world->policy,
	                    .fingerprint = {{(uint8_t)request}},
	                    .wait_ms = 2000},
		.submit = &submit,
	};
	struct idem_guard *guard;

	assert_ok(idem_guard_set_up(&world->env, &setup, &events, &host, &guard));
	assert_true(idem_guard_begin(guard) >= IDEM_OK);
	return guard;
}

/* Returns the verdict.  A request that is executed sets cookies, with which its caller is '2'. */
static enum idem_verdict
finish(struct idem_guard *guard)
{
	enum idem_verdict verdict = idem_guard_verdict(guard);

	if (verdict == IDEM_REPLAY)
		assert_memory_equal(idem_guard_found(guard)->payload.data, "paid", 4);
	if (verdict == IDEM_EXECUTE) {
		idem_guard_keep_cookies(guard, &(struct idem_submit_cookies){.record = strdup("cookies"),
		                                                             .len = 7,
		                                                             .has_next_id = true,
		                                                             .changes_session = true,
		                                                             .next_id = *make_id('2')});
		assert_true(complete(guard, "paid") >= IDEM_OK);
	}
	idem_guard_free(guard);
	return verdict;
}

TEST(equal_clicks_run_at_most_once_under_any_faults_and_leave_no_edit_blocked)
{
	unsigned seed = 1, replays = 0;

	for (int round = 0; round < 5000; round++) {
		struct idem_guard *guards[CLICKS] = {NULL};
		unsigned verdicts[IDEM_LOST + 1] = {0};
		WORLD(world);

		for (size_t i = 0; i < 64; i++)
			world.store.faults[i] = (unsigned)rand_r(&seed) %
			                        (rand_r(&seed) % 4 == 0 ? SIM_FAULTS : SIM_LATE + 1);
		for (int step = 0; step < 30 + CLICKS; step++) {
			struct idem_guard **guard = &guards[step < 30 ? rand_r(&seed) % CLICKS : step - 30];

			if (*guard == NULL && step < 30) {
				*guard = click(&world, '1', 'a');
			} else if (*guard != NULL &&
			           (step >= 30 || idem_guard_status(*guard) != IDEM_PENDING)) {
				verdicts[finish(*guard)]++;
				*guard = NULL;
			}
			sim_pass(&world.loop, (unsigned)rand_r(&seed) % 40);
		}
		sim_pass(&world.loop, 20000);
		assert_quiet(&world);
		assert_in_range(verdicts[IDEM_EXECUTE], 0, 1);
		replays += verdicts[IDEM_REPLAY];
		memset(world.store.faults, 0, sizeof world.store.faults);
		assert_int_equal(finish(click(&world, '1', 'b')), IDEM_EXECUTE);
	}
	assert_true(replays > 5000);
}

/* The backend commits its response.  Its cookies make the caller '2'. */
static struct idem_guard *
click_and_commit(struct world *world)
{
	struct idem_guard *guard = click(world, '1', 'a');
	struct idem_claim claim;

	assert_ok(idem_guard_claimed(guard, &claim));
	assert_true(sim_record_for(&world->store, &claim.id, claim.owner, "paid"));
	sim_find(&world->store, &claim.id)->cell.retain_ms = claim.ttl_ms;
	idem_guard_keep_cookies(guard, &(struct idem_submit_cookies){.record = strdup("cookies"),
	                                                             .len = 7,
	                                                             .has_next_id = true,
	                                                             .next_id = *make_id('2')});
	return guard;
}

TEST(a_click_with_the_cookies_that_a_duplicate_got_from_a_transaction_is_a_duplicate)
{
	WORLD(world);
	struct idem_guard *first = click_and_commit(&world), *second;

	world.store.faults[world.store.calls + 1] = SIM_UNAVAILABLE;
	assert_int_equal(complete(first, "paid"), IDEM_PENDING);
	second = click(&world, '1', 'a');
	while (idem_guard_status(second) == IDEM_PENDING)
		sim_pass(&world.loop, 1);
	assert_int_equal(finish(second), IDEM_REPLAY);
	assert_int_equal(finish(click(&world, '2', 'a')), IDEM_REPLAY);
	idem_guard_free(first);
	assert_quiet(&world);
}

TEST(a_duplicate_waits_for_the_cookies_of_its_own_transaction_while_earlier_ones_are_stored)
{
	WORLD(world);

	world.policy.ttl_ms = 10000;
	for (int order = 0; order < 2; order++) {
		struct idem_guard *first = click_and_commit(&world), *second = click(&world, '1', 'a');

		assert_int_equal(idem_guard_status(second), IDEM_PENDING);
		assert_ok(complete(first, "paid"));
		idem_guard_free(first);
		sim_pass(&world.loop, 100);
		assert_int_equal(finish(second), IDEM_REPLAY);
		sim_pass(&world.loop, 20000);
	}
}

static enum idem_verdict
click_and_wait(struct world *world)
{
	struct idem_guard *guard = click(world, '1', 'a');

	while (idem_guard_status(guard) == IDEM_PENDING)
		sim_pass(&world->loop, 1);
	return finish(guard);
}

TEST(the_window_of_a_transaction_begins_at_any_end_of_its_request_even_if_one_write_fails)
{
	for (int ending = 0; ending < 3; ending++) {
		for (size_t at = 0; at < 4 * SIM_FAULTS; at++) {
			WORLD(world);
			struct idem_guard *first;

			world.policy.ttl_ms = 5000;
			first = click_and_commit(&world);
			sim_pass(&world.loop, 600000);
			assert_int_equal(click_and_wait(&world), IDEM_REPLAY);
			world.store.calls = 0;
			world.store.faults[at / SIM_FAULTS] = at % SIM_FAULTS;
			assert_true((ending == 0   ? complete(first, "mail")
			             : ending == 1 ? idem_guard_release(first)
			                           : idem_guard_give_up(first)) >= IDEM_OK);
			sim_pass(&world.loop, 3000);
			memset(world.store.faults, 0, sizeof world.store.faults);
			assert_int_equal(click_and_wait(&world), IDEM_REPLAY);
			if (idem_guard_settled_status(first) == IDEM_OK)
				assert_memory_equal(idem_guard_found(first)->payload.data, "paid", 4);
			sim_pass(&world.loop, at % SIM_FAULTS == SIM_WORKS ? 2100 : 5100);
			if (at % SIM_FAULTS != SIM_FULL) /* a full store keeps the longer window */
				assert_int_equal(click_and_wait(&world), IDEM_EXECUTE);
			idem_guard_free(first);
			sim_pass(&world.loop, 20000);
			assert_quiet(&world);
		}
	}
}

TEST(the_window_of_a_slow_transaction_begins_after_a_short_outage_of_the_store)
{
	WORLD(world);
	struct idem_guard *first;

	world.policy.ttl_ms = 5000;
	first = click_and_commit(&world);
	sim_pass(&world.loop, 600000);
	world.store.calls = 0;
	for (size_t i = 0; i < 6; i++)
		world.store.faults[i] = SIM_UNAVAILABLE;
	assert_int_equal(complete(first, "paid"), IDEM_PENDING);
	sim_pass(&world.loop, 20000);
	assert_int_equal(idem_guard_settled_status(first), IDEM_E_UNAVAILABLE);
	idem_guard_free(first);
	memset(world.store.faults, 0, sizeof world.store.faults);
	assert_int_equal(click_and_wait(&world), IDEM_EXECUTE);
}

TEST(a_request_just_before_the_end_of_its_turn_keeps_that_turn_for_its_duplicates)
{
	WORLD(world);

	assert_int_equal(finish(click(&world, '1', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 959000);
	assert_int_equal(finish(click(&world, '1', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 2000);
	assert_int_equal(finish(click(&world, '2', 'a')), IDEM_REPLAY);
}

TEST(a_click_just_before_the_end_of_its_alias_keeps_that_alias_for_its_duplicates)
{
	WORLD(world);
	struct idem_guard *guard;

	world.policy.ttl_ms = 60000;
	assert_int_equal(finish(click(&world, '1', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 959000);
	guard = click(&world, '2', 'b');
	assert_ok(complete(guard, "paid")); /* without new cookies */
	idem_guard_free(guard);
	sim_pass(&world.loop, 2000);
	assert_int_equal(finish(click(&world, '2', 'b')), IDEM_REPLAY);
}

/* The store's clock jumps before one of its calls.  The loop does not notice, as nginx's would not. */
static struct {
	const struct idem_store_ops *plain;
	struct idem_store_ops ops;
	size_t before_call;
	uint64_t ms;
} tick;

static int
cas_with_tick(struct idem_store *base, struct idem_io *io)
{
	struct sim_store *store = (struct sim_store *)base;

	if (store->calls == tick.before_call)
		for (size_t i = 0; i < SIM_CELLS; i++)
			store->cells[i].stamp_ms -= tick.ms;
	return tick.plain->cas(base, io);
}

static void
plan_tick(struct world *world, size_t calls_before, uint64_t ms)
{
	tick.plain = world->store.base.ops;
	tick.ops = *tick.plain;
	tick.ops.cas = cas_with_tick;
	tick.before_call = world->store.calls + calls_before;
	tick.ms = ms;
	world->store.base.ops = &tick.ops;
}

static void
execute(struct world *world, char caller, char request, bool changes_session)
{
	struct idem_guard *guard = click(world, caller, request);

	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	idem_guard_keep_cookies(guard, &(struct idem_submit_cookies){.changes_session = changes_session});
	assert_ok(complete(guard, "paid"));
	idem_guard_free(guard);
}

/* After the longer pause, the tick also ends the window. */
TEST(a_session_that_returns_repeats_its_edit_whenever_the_stores_clock_ticks)
{
	for (uint64_t pause_ms = 0; pause_ms < 60000; pause_ms += 59998) {
		for (size_t calls = 0; calls < 8; calls++) {
			WORLD(world);

			execute(&world, '1', 'a', true);
			execute(&world, '3', 'b', true);
			sim_pass(&world.loop, pause_ms);
			plan_tick(&world, calls, 4);
			execute(&world, '1', 'a', true);
			assert_int_equal(click_and_wait(&world), IDEM_REPLAY);
			assert_quiet(&world);
		}
	}
}

TEST(an_earlier_edit_lets_no_duplicate_run_whenever_the_stores_clock_ticks)
{
	for (size_t calls = 0; calls < 8; calls++) {
		WORLD(world);

		execute(&world, '3', 'b', true);
		sim_pass(&world.loop, 8);
		execute(&world, '1', 'a', false);
		plan_tick(&world, calls, 4);
		assert_int_equal(click_and_wait(&world), IDEM_REPLAY);
	}
}

TEST(a_session_that_returns_gets_no_replay_whenever_the_store_fails)
{
	for (size_t calls = 0; calls < 8; calls++) {
		struct idem_guard *guard;
		WORLD(world);

		execute(&world, '1', 'a', true);
		execute(&world, '3', 'b', true);
		for (size_t i = world.store.calls + calls; i < 64; i++)
			world.store.faults[i] = SIM_UNAVAILABLE;
		guard = click(&world, '1', 'a');
		sim_pass(&world.loop, 900);
		assert_int_not_equal(idem_guard_status(guard), IDEM_PENDING);
		assert_int_not_equal(idem_guard_verdict(guard), IDEM_REPLAY);
		idem_guard_free(guard);
		memset(world.store.faults, 0, sizeof world.store.faults);
		sim_pass(&world.loop, 20000);
		assert_quiet(&world);
	}
}
