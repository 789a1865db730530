/* Verified and unverified callers with the same id never get each other's record. */
#include "world.h"

static struct idem_guard *
begin_with_trust(struct world *world, enum idem_trust trust, char request, struct host *host)
{
	struct idem_guard *guard = make_guard(world, request, host);

	idem_guard_set_trust(guard, trust, IDEM_TRUST_ANY);
	if (idem_guard_begin(guard) == IDEM_PENDING)
		sim_pass(&world->loop, 600);
	return guard;
}

static void
claim_beside_other_trust(enum idem_trust first, enum idem_trust second, char request, unsigned faults)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = begin_with_trust(&world, first, 'a', &host);

	assert_ok(complete(guard, "first"));
	idem_guard_free(guard);
	world.store.faults[world.store.calls] = faults % SIM_FAULTS;
	world.store.faults[world.store.calls + 1] = faults / SIM_FAULTS;
	guard = begin_with_trust(&world, second, request, &host);
	assert_true(idem_guard_status(guard) == IDEM_OK || faults != 0);
	if (idem_guard_status(guard) == IDEM_OK) {
		assert_int_equal(idem_guard_verdict(guard), IDEM_MISMATCH);
		assert_true(idem_guard_met_other_trust(guard));
		assert_int_equal(idem_guard_found(guard)->payload.len, 0);
	}
	idem_guard_free(guard);
	sim_pass(&world.loop, 5000);
	assert_memory_equal(sim_find(&world.store, make_id(7))->cell.payload.data, "first", 5);
	assert_quiet(&world);
}

TEST(verified_and_unverified_callers_stay_apart_whatever_two_faults_the_store_has)
{
	for (unsigned n = 0; n < 2 * SIM_FAULTS * SIM_FAULTS; n++) {
		claim_beside_other_trust(IDEM_TRUST_VERIFIED, IDEM_TRUST_UNVERIFIED, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_VERIFIED, IDEM_TRUST_COMPETING, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_ANY, IDEM_TRUST_SUSPECT, "ax"[n % 2], n / 2);
		claim_beside_other_trust(IDEM_TRUST_COMPETING, IDEM_TRUST_VERIFIED, "ax"[n % 2], n / 2);
	}
}
