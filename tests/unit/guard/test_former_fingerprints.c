/* A guard recognizes the fingerprints that an earlier version recorded. */
#include "world.h"

/* Lets a claim find an old record, and replaces that record before its response is read. */
static void
change_during_the_read(enum idem_state state, char request, bool retry, enum sim_fault fault)
{
	WORLD(world);
	struct host host = {0};
	const struct idem_cell *cell;
	struct idem_guard *guard;
	struct idem_tag planted;

	world.policy.retry_in_doubt = retry;
	world.store.faults[1] = SIM_LATE;
	world.store.faults[2] = fault;
	guard = make_guard_with_former_fingerprints(&world, 'n', &host);
	plant_cell(&world, IDEM_STORED, 'a');
	assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
	cell = plant_cell(&world, state, request);
	planted = cell->tag;
	while (sim_fire_next(&world.loop, 1900))
		if (cell->state != IDEM_ABSENT && memcmp(&cell->tag, &planted, sizeof planted) != 0)
			assert_int_equal(cell->fingerprint.b[0], 'n');
	assert_int_equal(host.decided, 1);
	if (fault < SIM_UNAVAILABLE || idem_guard_status(guard) == IDEM_OK)
		assert_int_equal(idem_guard_verdict(guard), predict_verdict(state, request, retry));
	if (idem_guard_verdict(guard) == IDEM_REPLAY) {
		assert_int_equal(idem_guard_found(guard)->payload.len, 1);
		assert_memory_equal(idem_guard_found(guard)->payload.data, &request, 1);
	}
	if (idem_guard_verdict(guard) == IDEM_EXECUTE) {
		assert_int_equal(cell->state, IDEM_LOCKED);
		assert_int_equal(cell->attempt, state == IDEM_DOUBT ? 2 : 1);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 10000);
	if (predict_verdict(state, request, retry) != IDEM_EXECUTE)
		assert_memory_equal(&cell->tag, &planted, sizeof planted);
	assert_quiet(&world);
}

TEST(a_former_fingerprint_is_compared_and_never_written)
{
	for (enum idem_state found = IDEM_ABSENT; found <= IDEM_DOUBT; found++)
		for (const char *request = "aznx"; *request != '\0'; request++)
			for (enum sim_fault fault = SIM_WORKS; fault < SIM_FAULTS; fault++) {
				change_during_the_read(found, *request, false, fault);
				change_during_the_read(found, *request, true, fault);
			}
}

TEST(a_duplicate_of_an_old_execution_gets_its_response_or_its_key)
{
	for (int released = 0; released < 2; released++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *old = make_guard(&world, 'a', &host), *guard;

		world.wait_ms = 1000;
		guard = make_guard_with_former_fingerprints(&world, 'n', &host);
		assert_ok(idem_guard_begin(old));
		assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
		assert_ok(released ? idem_guard_release(old) : complete(old, "old"));
		sim_pass(&world.loop, 200);
		assert_int_equal(idem_guard_verdict(guard), released ? IDEM_EXECUTE : IDEM_REPLAY);
		assert_int_equal(probe_verdict(&world), released ? IDEM_MISMATCH : IDEM_REPLAY);
		idem_guard_free(old);
		idem_guard_free(guard);
		assert_quiet(&world);
	}
}

static void
resolve_old_doubt(bool done, bool owner_returns)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *old = make_guard(&world, 'a', &host),
			  *guard = make_guard_with_former_fingerprints(&world, 'n', &host);

	assert_ok(idem_guard_begin(old));
	world.loop.now_ms += 4000; /* the owner stalls beyond its lease */
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_IN_DOUBT);
	if (owner_returns)
		assert_ok(complete(old, "old"));
	assert_ok(done ? resolve_done(guard, "new") : idem_guard_resolve_retry(guard));
	assert_int_equal(idem_guard_verdict(guard), done || owner_returns ? IDEM_REPLAY : IDEM_EXECUTE);
	if (done || owner_returns)
		assert_memory_equal(idem_guard_found(guard)->payload.data, owner_returns ? "old" : "new", 3);
	assert_int_equal(probe_verdict(&world), owner_returns ? IDEM_REPLAY : IDEM_MISMATCH);
	idem_guard_free(old);
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(an_old_doubt_is_resolved_with_the_new_fingerprint_unless_its_owner_returns)
{
	for (unsigned n = 0; n < 4; n++)
		resolve_old_doubt(n & 1, n & 2);
}

TEST(a_refusal_with_a_former_fingerprint_can_be_corrected)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *old = make_guard(&world, 'a', &host),
			  *guard = make_guard_with_former_fingerprints(&world, 'n', &host);

	assert_ok(idem_guard_begin(old));
	assert_ok(idem_guard_refuse(old, strdup("no"), 2));
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_verdict(guard), IDEM_EXECUTE);
	idem_guard_free(old);
	idem_guard_free(guard);
	assert_quiet(&world);
}
