/* Requests without a key, over a store that fails in every way. */
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define CLICKS 4

static struct idem_guard *
click(struct world *world, char caller, char request)
{
	static const struct idem_submit submit = {.window_ms = 60000, .may_have_alias = true};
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

TEST(a_request_just_before_the_end_of_its_turn_keeps_that_turn_for_its_duplicates)
{
	WORLD(world);

	assert_int_equal(finish(click(&world, '1', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 959000);
	assert_int_equal(finish(click(&world, '1', 'a')), IDEM_EXECUTE);
	sim_pass(&world.loop, 2000);
	assert_int_equal(finish(click(&world, '2', 'a')), IDEM_REPLAY);
}
