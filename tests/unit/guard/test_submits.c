/* Requests under the contract double-submit, over a store that fails in every way. */
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define CLICKS 4

static struct idem_guard *
send_form(struct world *world, const struct idem_submit *submit, char request)
{
	static struct host host;
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id('1'),
	                    .policy = world->policy,
	                    .fingerprint = {{(uint8_t)request}},
	                    .wait_ms = 2000},
		.submit = submit,
	};
	struct idem_guard *guard;

	assert_ok(idem_guard_set_up(&world->env, &setup, &events, &host, &guard));
	assert_true(idem_guard_begin(guard) >= IDEM_OK);
	return guard;
}

static struct idem_guard *
click(struct world *world, char request)
{
	const uint64_t span_ms = world->policy.ttl_ms < 60000 ? world->policy.ttl_ms : 60000;
	const struct idem_submit submit = {
		.window_ms = 60000, .repeat_ms = span_ms, .record_ms = span_ms, .failure_ms = span_ms};

	return send_form(world, &submit, request);
}

static void
keep_cookies(struct idem_guard *guard)
{
	idem_guard_keep_cookies(guard, strdup("cookies"), strlen("cookies"));
}

/* Returns the verdict.  A request that is executed sets cookies. */
static enum idem_verdict
finish(struct idem_guard *guard)
{
	enum idem_verdict verdict = idem_guard_verdict(guard);

	if (verdict == IDEM_REPLAY)
		assert_memory_equal(idem_guard_found(guard)->payload.data, "paid", 4);
	if (verdict == IDEM_EXECUTE) {
		keep_cookies(guard);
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
				*guard = click(&world, 'a');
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
		assert_int_equal(finish(click(&world, 'b')), IDEM_EXECUTE);
	}
	assert_true(replays > 5000);
}

/* The backend commits its response. */
static struct idem_guard *
click_and_commit(struct world *world)
{
	struct idem_guard *guard = click(world, 'a');
	struct idem_claim claim;

	assert_ok(idem_guard_claimed(guard, &claim));
	assert_true(sim_record_for(&world->store, &claim.id, claim.owner, "paid"));
	sim_find(&world->store, &claim.id)->cell.retain_ms = claim.ttl_ms;
	keep_cookies(guard);
	return guard;
}

TEST(a_duplicate_waits_for_the_cookies_of_its_own_transaction_while_earlier_ones_are_stored)
{
	WORLD(world);

	world.policy.ttl_ms = 10000;
	for (int order = 0; order < 2; order++) {
		struct idem_guard *first = click_and_commit(&world), *second = click(&world, 'a');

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
	struct idem_guard *guard = click(world, 'a');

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
			if (at % SIM_FAULTS == SIM_WORKS)
				assert_ok(idem_guard_settled_status(first));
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

	assert_int_equal(finish(click(&world, 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 959000);
	assert_int_equal(finish(click(&world, 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 2000);
	assert_int_equal(finish(click(&world, 'a')), IDEM_REPLAY);
}

TEST(a_request_that_returns_after_another_gets_no_replay_whenever_the_store_fails)
{
	for (size_t calls = 0; calls < 8; calls++) {
		struct idem_guard *guard;
		WORLD(world);

		assert_int_equal(finish(click(&world, 'a')), IDEM_EXECUTE);
		assert_int_equal(finish(click(&world, 'b')), IDEM_EXECUTE);
		for (size_t i = world.store.calls + calls; i < 64; i++)
			world.store.faults[i] = SIM_UNAVAILABLE;
		guard = click(&world, 'a');
		sim_pass(&world.loop, 900);
		assert_int_not_equal(idem_guard_status(guard), IDEM_PENDING);
		assert_int_not_equal(idem_guard_verdict(guard), IDEM_REPLAY);
		idem_guard_free(guard);
		memset(world.store.faults, 0, sizeof world.store.faults);
		sim_pass(&world.loop, 20000);
		assert_quiet(&world);
	}
}

/* ---- a guest's form with a key ---- */

#define WINDOW_MS 5000

static struct idem_guard *
send_as_guest(struct world *world, char session, char request)
{
	const struct idem_submit submit = {.has_key = true,
	                                   .needs_cookies = true,
	                                   .window_ms = WINDOW_MS,
	                                   .repeat_ms = WINDOW_MS,
	                                   .session = {{(uint8_t)session}}};

	return send_form(world, &submit, request);
}

static void
assert_withheld(struct idem_guard *guard)
{
	assert_true(idem_guard_withholds_record(guard));
	assert_int_equal(idem_guard_found(guard)->payload.len, 0);
	assert_int_equal(finish(guard), IDEM_MISMATCH);
}

TEST(a_guests_record_is_withheld_from_another_session)
{
	WORLD(world);

	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_EXECUTE);
	assert_withheld(send_as_guest(&world, 't', 'a'));
	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_guests_record_is_withheld_after_the_window)
{
	WORLD(world);

	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, WINDOW_MS - 1);
	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_REPLAY);
	sim_pass(&world.loop, 2);
	assert_withheld(send_as_guest(&world, 's', 'a'));
	assert_quiet(&world);
}

TEST(a_guests_record_is_withheld_if_the_store_cannot_tell_its_session)
{
	WORLD(world);

	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_EXECUTE);
	world.store.faults[world.store.calls + 1] = SIM_UNAVAILABLE;
	assert_withheld(send_as_guest(&world, 't', 'a'));
	assert_quiet(&world);
}

TEST(a_guests_key_with_another_request_is_an_ordinary_mismatch)
{
	WORLD(world);
	struct idem_guard *guard;

	assert_int_equal(finish(send_as_guest(&world, 's', 'a')), IDEM_EXECUTE);
	guard = send_as_guest(&world, 's', 'b');
	assert_false(idem_guard_withholds_record(guard));
	assert_int_equal(finish(guard), IDEM_MISMATCH);
}
