/* A guard finds the response that a service has recorded in its own transaction. */
#include "world.h"

/* Begins a guard that executes, and records a response in its name. */
static struct idem_guard *
begin_and_record_as_service(struct world *world, struct host *host)
{
	struct idem_guard *guard = make_guard(world, 'a', host);
	struct idem_claim claim;

	assert_int_equal(idem_guard_claimed(guard, &claim), IDEM_E_INVALID);
	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_claimed(guard, &claim));
	assert_int_equal(claim.attempt, 1);
	assert_int_equal(claim.ttl_ms, world->policy.ttl_ms);
	sim_pass(&world->loop, 2500); /* its lease was renewed */
	assert_true(sim_record_for(&world->store, &claim.id, claim.owner, "theirs"));
	return guard;
}

static void
assert_replay(const struct idem_guard *guard, const char *response)
{
	assert_ok(idem_guard_settled_status(guard));
	assert_int_equal(idem_guard_settled_verdict(guard), IDEM_REPLAY);
	assert_int_equal(idem_guard_found(guard)->payload.len, strlen(response));
	assert_memory_equal(idem_guard_found(guard)->payload.data, response, strlen(response));
}

TEST(what_a_service_recorded_is_what_every_settlement_finds)
{
	for (int i = 0; i < 3; i++) {
		WORLD(world);
		struct host host = {0};
		struct idem_guard *guard = begin_and_record_as_service(&world, &host);
		struct idem_claim claim;

		if (i == 0)
			assert_ok(complete(guard, "ours"));
		else
			assert_ok(i == 1 ? idem_guard_release(guard) : idem_guard_give_up(guard));
		assert_replay(guard, "theirs");
		assert_int_equal(idem_guard_claimed(guard, &claim), IDEM_E_INVALID);
		idem_guard_free(guard);
		assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
		assert_quiet(&world);
	}
}

TEST(a_lease_is_not_renewed_when_its_service_has_recorded)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = begin_and_record_as_service(&world, &host);
	size_t calls;

	sim_pass(&world.loop, 1000); /* the renewal that finds it */
	calls = world.store.calls;
	sim_pass(&world.loop, 30000);
	assert_int_equal(world.store.calls, calls);
	assert_int_equal(host.lost, 0);
	assert_ok(complete(guard, "ours"));
	assert_replay(guard, "theirs");
	idem_guard_free(guard);
	assert_quiet(&world);
}

TEST(a_host_that_leaves_what_its_service_has_recorded_leaves_no_doubt)
{
	WORLD(world);
	struct host host = {0};

	idem_guard_free(begin_and_record_as_service(&world, &host));
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}
