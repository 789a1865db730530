/* A guard finds a key under the id that it had before its scope changed. */
#include "world.h"

/* Makes a guard for the id 'n'.  Its former id is the key of make_guard() and plant_cell(). */
static struct idem_guard *
make_guard_with_former_id(struct world *world, struct host *host)
{
	struct idem_guard_request wanted = {.id = *make_id('n'), .policy = world->policy};
	struct idem_former_fingerprints former = {.count = 1};
	struct idem_guard *guard = NULL;

	memset(wanted.fingerprint.b, 'a', sizeof wanted.fingerprint.b);
	memset(former.each[0].b, 'o', sizeof former.each[0].b);
	assert_ok(idem_guard_new(&world->env, &wanted, &events, host, &guard));
	idem_guard_set_former(guard, &former);
	idem_guard_set_former_id(guard, make_id(7));
	return guard;
}

/*
 * Claims a key whose former id has a cell in that state; a locked cell's lease has expired.
 * `faults` encodes the faults of the store's nth call and of the next one.
 */
static void
claim_beside_former_cell(enum idem_state state, char request, bool retry, size_t nth, unsigned faults)
{
	WORLD(world);
	struct host host = {0};
	const struct idem_cell *former = plant_cell(&world, state, request), before = *former;
	enum idem_verdict wanted = predict_verdict(state == IDEM_LOCKED ? IDEM_DOUBT : state,
	                                           request == 'o' ? 'a' : request, retry);
	struct idem_guard *guard;

	world.loop.now_ms += 4000;
	world.policy.retry_in_doubt = retry;
	world.store.faults[nth] = faults % SIM_FAULTS;
	world.store.faults[nth + 1] = faults / SIM_FAULTS;
	guard = make_guard_with_former_id(&world, &host);
	if (idem_guard_begin(guard) == IDEM_PENDING)
		sim_pass(&world.loop, 600);
	assert_true(idem_guard_status(guard) == IDEM_OK || faults != 0);
	assert_int_equal(idem_guard_verdict(guard),
	                 idem_guard_status(guard) == IDEM_OK ? wanted : IDEM_UNDECIDED);
	if (idem_guard_verdict(guard) == IDEM_EXECUTE) {
		assert_int_equal(idem_guard_attempt(guard), state == IDEM_ABSENT ? 1 : 2);
		assert_int_not_equal(former->state == IDEM_LOCKED, state != IDEM_ABSENT);
		assert_memory_equal(idem_guard_found_id(guard), make_id('n'), IDEM_ID_LEN);
	} else if (idem_guard_verdict(guard) == IDEM_REPLAY) {
		assert_memory_equal(idem_guard_found(guard)->payload.data, &request, 1);
		assert_memory_equal(idem_guard_found_id(guard), make_id(7), IDEM_ID_LEN);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	if (wanted != IDEM_EXECUTE)
		assert_int_equal(sim_find(&world.store, make_id('n'))->cell.state, IDEM_ABSENT);
	if (wanted != IDEM_EXECUTE || state != IDEM_LOCKED)
		assert_memory_equal(&sim_find(&world.store, make_id(7))->cell.tag, &before.tag, IDEM_TAG_LEN);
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
