/* A key in doubt keeps its tenant while it moves to a new scope. */
#include "../../../src/base/bytes.h"
#include "../../../src/engine/cells.h"
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define FIRST_TENANT 5
#define SECOND_TENANT 7

static struct host host;

/* The former scope is always 'a'.  An execution is left in doubt. */
static enum idem_verdict
send_request(struct world *world, char scope, uint32_t tenant)
{
	const struct idem_id former_id = *make_id('a');
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id(scope), .policy = world->policy},
		.pin = IDEM_PIN_CALLER,
		.pin_text = idem_bytes_of("key"),
		.tenant = {.digest = tenant, .is_named = true},
		.former_id = &former_id,
	};
	struct idem_guard *guard;
	enum idem_verdict verdict;

	assert_ok(idem_guard_set_up(&world->env, &setup, &events, &host, &guard));
	assert_ok(idem_guard_begin(guard));
	verdict = idem_guard_verdict(guard);
	if (verdict == IDEM_EXECUTE)
		assert_true(idem_guard_give_up(guard) >= IDEM_OK); /* it may be pending */
	idem_guard_free(guard);
	sim_pass(&world->loop, 60000);
	return verdict;
}

static void
begin_doubt(struct world *world)
{
	world->policy.ttl_ms = 4 * 3600 * 1000;
	world->policy.retry_in_doubt = true;
	assert_int_equal(send_request(world, 'a', FIRST_TENANT), IDEM_EXECUTE);
}

static bool
has_moved(struct world *world)
{
	return sim_find(&world->store, make_id('b'))->cell.state != IDEM_ABSENT;
}

TEST(another_tenant_does_not_move_a_key)
{
	WORLD(world);

	begin_doubt(&world);
	assert_int_equal(send_request(&world, 'b', SECOND_TENANT), IDEM_MISMATCH);
	assert_false(has_moved(&world));
	assert_int_equal(send_request(&world, 'b', FIRST_TENANT), IDEM_EXECUTE);
	assert_int_equal(send_request(&world, 'b', SECOND_TENANT), IDEM_MISMATCH);
}

TEST(a_failed_move_leaves_no_tenants_pin_to_a_purge)
{
	const struct idem_fingerprint request = {0};
	struct idem_id id;
	size_t stale_pins = 0;

	assert_true(idem_pin_name_for_caller(IDEM_PIN_CALLER, idem_bytes_of("key"), &request, &id));
	for (size_t call = 0; call < 24; call++) {
		WORLD(world);
		const struct idem_cell *pin;

		begin_doubt(&world);
		world.store.faults[world.store.calls + call] = SIM_UNAVAILABLE;
		(void)send_request(&world, 'b', FIRST_TENANT);
		pin = &sim_find(&world.store, &id)->cell;
		if (has_moved(&world) && memcmp(&pin->fingerprint, make_id('b'), IDEM_ID_LEN) != 0) {
			stale_pins++;
			assert_false(idem_cell_may_be_orphan(&id, pin));
		}
	}
	assert_true(stale_pins > 0);
}
