/* Pins let one of several scopes execute a request, and keep a record from another host, under any faults. */
#include "../../../src/base/bytes.h"
#include "../../../src/engine/cells.h"
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define SENDERS 3
#define STEPS 40

struct sender {
	struct idem_guard *guard;
	struct host host;
	struct idem_route_pin route;
};

struct race {
	struct world world;
	enum idem_pin_kind kind;
	struct sender senders[SENDERS];
	unsigned seed;
	unsigned executed; /* a bit for each sender whose request has had an effect */
	unsigned executions, refusals;
};

static unsigned
draw(struct race *race, unsigned count)
{
	return (unsigned)rand_r(&race->seed) % count;
}

/* Each sender has a scope of its own, or else a host. */
static void
send_request(struct race *race, unsigned number)
{
	static const char *const hosts[SENDERS] = {"a.example", "b.example", "c.example"};
	struct sender *sender = &race->senders[number];
	bool by_host = race->kind == IDEM_PIN_HOST;
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id((char)(by_host ? 'a' : 'a' + number)),
	                    .policy = race->world.policy},
		.pin = race->kind,
		.pin_text = idem_bytes_of(by_host ? hosts[number] : "key"),
		.route_pin = number == SENDERS - 1 ? &sender->route : NULL,
	};

	sender->route = (struct idem_route_pin){0};
	assert_ok(idem_guard_set_up(&race->world.env, &setup, &events, &sender->host, &sender->guard));
	assert_true(idem_guard_begin(sender->guard) >= IDEM_OK);
}

static void
leave(struct sender *sender)
{
	idem_guard_free(sender->guard);
	sender->guard = NULL;
}

/* A backend mostly answers 401, so that the key changes hands often. */
static void
follow_verdict(struct race *race, unsigned number)
{
	struct idem_guard *guard = race->senders[number].guard;
	enum idem_verdict verdict = idem_guard_verdict(guard);

	race->refusals += idem_guard_refusing_pin(guard) != IDEM_PIN_NONE;
	if (verdict == IDEM_REPLAY) {
		assert_int_equal(race->executed, 1U << number);
		assert_true(idem_bytes_is(idem_guard_found(guard)->payload, "paid"));
	} else if (verdict == IDEM_EXECUTE && draw(race, 3) > 0) {
		assert_true(idem_guard_release(guard) >= IDEM_OK);
	} else if (verdict == IDEM_EXECUTE) {
		assert_true(race->executed == 0 ||
		            (race->world.policy.retry_in_doubt && race->executed == 1U << number));
		race->executed |= 1U << number;
		race->executions++;
		assert_true((draw(race, 2) > 0 ? complete(guard, "paid") : idem_guard_give_up(guard)) >=
		            IDEM_OK);
	}
}

static void
run_race(struct race *race)
{
	struct world *world = &race->world;
	bool has_faults = draw(race, 2) > 0;

	init_world(world);
	world->policy.retry_in_doubt = draw(race, 4) == 0;
	world->store.takes_riders = draw(race, 2) > 0;
	race->executed = 0;
	for (size_t i = 0; i < sizeof world->store.faults / sizeof *world->store.faults; i++)
		world->store.faults[i] =
			draw(race, has_faults && draw(race, 4) == 0 ? SIM_FAULTS : SIM_LATE + 1);
	for (int step = 0; step < STEPS; step++) {
		unsigned number = draw(race, SENDERS);
		struct sender *sender = &race->senders[number];

		if (sender->guard == NULL) {
			send_request(race, number);
		} else if (idem_guard_status(sender->guard) != IDEM_PENDING || draw(race, 16) == 0) {
			follow_verdict(race, number);
			leave(sender);
		}
		sim_pass(&world->loop, draw(race, 16) == 0 ? 300 : draw(race, 8));
	}
	for (size_t i = 0; i < SENDERS; i++)
		leave(&race->senders[i]);
	sim_pass(&world->loop, 20000);
	assert_quiet(world);
}

TEST(only_one_scope_or_host_executes_a_pinned_request_and_gets_its_record)
{
	static const enum idem_pin_kind kinds[] = {IDEM_PIN_CALLER, IDEM_PIN_HOST};

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		struct race race = {.kind = kinds[i], .seed = 1};

		for (int round = 0; round < 10000; round++)
			run_race(&race);
		assert_true(race.executions > 5000 && race.refusals > 5000);
	}
}

TEST(a_claim_whose_pin_cannot_be_written_is_released)
{
	struct race race = {.kind = IDEM_PIN_CALLER};

	init_world(&race.world);
	race.world.store.faults[1] = SIM_FULL;
	send_request(&race, 0);
	assert_int_equal(idem_guard_status(race.senders[0].guard), IDEM_E_FULL);
	leave(&race.senders[0]);
	send_request(&race, 0);
	assert_int_equal(idem_guard_verdict(race.senders[0].guard), IDEM_EXECUTE);
	leave(&race.senders[0]);
	assert_quiet(&race.world);
}

static size_t
count_cells(const struct world *world)
{
	size_t count = 0;

	for (size_t i = 0; i < SIM_CELLS; i++)
		count += sim_is_live(&world->store, &world->store.cells[i]);
	return count;
}

/* Begins a request for the key "key".  The fingerprints 'a' and 'b' are twins. */
static struct idem_guard *
begin(struct world *world, char scope, char request, const char *host_name)
{
	static struct host host;
	const struct idem_fingerprint twin = {{request == 'a' ? 'b' : 'a'}};
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id(scope),
	                    .policy = world->policy,
	                    .fingerprint = {{(uint8_t)request}},
	                    .wait_ms = world->wait_ms},
		.target = bytes_of("/"),
		.twin = &twin,
		.pin = host_name != NULL ? IDEM_PIN_HOST : IDEM_PIN_CALLER,
		.pin_text = bytes_of(host_name != NULL ? host_name : "key"),
	};
	struct idem_guard *guard;

	assert_ok(idem_guard_set_up(&world->env, &setup, &events, &host, &guard));
	assert_true(idem_guard_begin(guard) >= IDEM_OK);
	return guard;
}

static void
end_with(struct idem_guard *guard, enum idem_verdict verdict)
{
	assert_int_equal(idem_guard_verdict(guard), verdict);
	idem_guard_free(guard);
}

TEST(an_execution_that_outlasts_the_ttl_keeps_its_pin_until_it_is_released)
{
	WORLD(world);
	struct idem_guard *first = begin(&world, '1', 'a', NULL);

	sim_pass(&world.loop, 3 * world.policy.ttl_ms);
	end_with(begin(&world, '2', 'a', NULL), IDEM_IN_PROGRESS);
	assert_ok(idem_guard_release(first));
	end_with(first, IDEM_EXECUTE);
	assert_int_equal(count_cells(&world), 0);
	assert_quiet(&world);
}

TEST(requests_that_have_waited_for_another_caller_wake_each_other)
{
	WORLD(world);
	struct idem_guard *first = begin(&world, '1', 'a', NULL), *second, *third;

	world.store.can_watch = true;
	world.wait_ms = 10000;
	second = begin(&world, '2', 'a', NULL);
	third = begin(&world, '2', 'a', NULL);
	sim_pass(&world.loop, 10);
	assert_ok(idem_guard_release(first));
	end_with(first, IDEM_EXECUTE);
	sim_hint(&world.store, make_id('1'));
	sim_pass(&world.loop, 10);
	assert_ok(complete(third, "paid"));
	end_with(third, IDEM_EXECUTE);
	sim_hint(&world.store, make_id('2'));
	end_with(second, IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_short_execution_takes_two_calls_with_a_rider_and_three_without)
{
	for (unsigned i = 0; i < 4; i++) {
		WORLD(world);
		struct idem_guard *guard;

		world.store.takes_riders = i % 2;
		guard = begin(&world, '1', 'a', i < 2 ? NULL : "a.example");
		sim_pass(&world.loop, 900);
		assert_ok(complete(guard, "paid"));
		end_with(guard, IDEM_EXECUTE);
		assert_int_equal(world.store.calls, world.store.takes_riders ? 2 : 3);
		assert_int_equal(count_cells(&world), 2);
	}
}

TEST(the_release_of_an_unanswered_claim_removes_its_rider_and_is_not_repeated)
{
	for (unsigned takes_riders = 0; takes_riders < 2; takes_riders++) {
		WORLD(world);
		struct idem_guard *guard;

		world.store.takes_riders = takes_riders;
		world.store.faults[0] = SIM_NEVER_AFTER;
		guard = begin(&world, '1', 'a', NULL);
		sim_pass(&world.loop, world.env.store_timeout_ms);
		end_with(guard, IDEM_UNDECIDED);
		assert_int_equal(count_cells(&world), 0);
		assert_quiet(&world);
	}
}

TEST(a_claim_that_lands_after_its_release_is_released_although_another_caller_has_the_pin)
{
	WORLD(world);
	struct idem_guard *guard;
	struct idem_io late;

	world.store.takes_riders = true;
	end_with(begin(&world, '2', 'a', NULL), IDEM_EXECUTE);
	world.store.faults[world.store.calls] = SIM_NEVER_BEFORE;
	guard = begin(&world, '1', 'a', NULL);
	late = *world.store.pending[0].io;
	sim_pass(&world.loop, world.env.store_timeout_ms);
	sim_swap_cell(&world.store, &late);
	end_with(guard, IDEM_UNDECIDED);
	sim_pass(&world.loop, 2000);
	assert_int_equal(sim_find(&world.store, make_id('1'))->cell.state, IDEM_ABSENT);
}

/* The rival has seen the first rider and no key, and its write is on its way when the claim is repeated. */
TEST(a_claim_that_is_repeated_after_an_operator_removed_it_changes_the_tag_of_its_pin)
{
	for (unsigned removes_pin = 0; removes_pin < 2; removes_pin++) {
		WORLD(world);
		struct idem_guard *first, *rival;

		world.store.takes_riders = true;
		world.store.faults[0] = SIM_LOSE_AFTER;
		first = begin(&world, '1', 'a', NULL);
		sim_pass(&world.loop, 45);
		*sim_find(&world.store, make_id('1')) = (struct sim_cell){0};
		world.store.faults[4] = SIM_LATE;
		rival = begin(&world, '2', 'a', NULL);
		if (removes_pin)
			*sim_find(&world.store, &world.store.pending[0].io->id) = (struct sim_cell){0};
		sim_pass(&world.loop, 20);
		end_with(rival, IDEM_IN_PROGRESS);
		end_with(first, IDEM_EXECUTE);
	}
}

TEST(a_late_resolution_at_the_twin_renews_the_pin_of_the_first_request)
{
	WORLD(world);
	struct idem_guard *retry;

	end_with(begin(&world, '1', 'a', NULL), IDEM_EXECUTE);
	sim_pass(&world.loop, world.policy.ttl_ms - 1);
	retry = begin(&world, '1', 'b', NULL);
	assert_ok(resolve_done(retry, "paid"));
	end_with(retry, IDEM_REPLAY);
	sim_pass(&world.loop, world.policy.ttl_ms - 1);
	end_with(begin(&world, '2', 'a', NULL), IDEM_MISMATCH);
}

/* A version that renews no pin can give a doubt a second ttl. */
TEST(a_hosts_pin_outlives_a_resolution_without_it)
{
	WORLD(world);
	struct sim_cell *key;

	end_with(begin(&world, '1', 'a', "a.example"), IDEM_EXECUTE);
	sim_pass(&world.loop, world.policy.ttl_ms - 1);
	key = sim_find(&world.store, make_id('1'));
	key->cell.state = IDEM_STORED;
	key->stamp_ms = world.loop.now_ms;
	sim_pass(&world.loop, world.policy.ttl_ms - 1);
	end_with(begin(&world, '1', 'a', "b.example"), IDEM_MISMATCH);
}

TEST(another_host_does_not_get_a_refusal_whose_pin_is_removed_while_it_reads)
{
	WORLD(world);
	struct idem_guard *first = begin(&world, '1', 'a', "a.example"), *stranger, *corrected;

	assert_ok(idem_guard_refuse(first, strdup("no"), 2));
	end_with(first, IDEM_EXECUTE);
	world.store.faults[world.store.calls + 1] = SIM_LATE;
	stranger = begin(&world, '1', 'a', "b.example");
	corrected = begin(&world, '1', 'c', "a.example");
	assert_ok(idem_guard_release(corrected));
	end_with(corrected, IDEM_EXECUTE);
	sim_pass(&world.loop, 100);
	assert_int_equal(idem_guard_status(stranger), IDEM_E_UNAVAILABLE);
	end_with(stranger, IDEM_UNDECIDED);
}

static void
forget(struct world *world, char scope)
{
	*sim_find(&world->store, make_id(scope)) = (struct sim_cell){0};
}

TEST(another_host_does_not_get_a_record_that_is_forgotten_while_it_reads)
{
	for (unsigned i = 0; i < 4; i++) {
		WORLD(world);
		struct idem_guard *first = begin(&world, '1', 'a', "a.example"), *stranger, *next;

		assert_ok(complete(first, "paid"));
		end_with(first, IDEM_EXECUTE);
		sim_pass(&world.loop, i < 2 ? 0 : 1000);
		world.store.faults[world.store.calls + 1] = SIM_LATE;
		stranger = begin(&world, '1', 'a', "b.example");
		forget(&world, '1');
		sim_pass(&world.loop, 1);
		next = begin(&world, '1', 'a', "b.example");
		assert_ok(i % 2 ? idem_guard_release(next) : complete(next, "other"));
		end_with(next, IDEM_EXECUTE);
		sim_pass(&world.loop, 100);
		end_with(stranger, IDEM_UNDECIDED);
	}
}

/* A restoration or a move takes fewer calls than this. */
#define CALLS 12

/* A purge leaves short-lived pins alone. */
#define PURGED_TTL_MS (2 * IDEM_WINDOW_MAX_MS)

/* Each further call then takes 10 ms. */
static void
slow_down(struct world *world)
{
	for (size_t i = world->store.calls; i < sizeof world->store.faults / sizeof *world->store.faults; i++)
		world->store.faults[i] = SIM_LATE;
}

static struct sim_cell *
find_host_pin(struct world *world, char scope)
{
	struct idem_id id;

	assert_true(idem_pin_name_for_host(make_id(scope), &id));
	return sim_find(&world->store, &id);
}

/* Purges before each call, and checks that the key never exists without its pin. */
static void
purge_all_along(struct world *world, char scope)
{
	for (unsigned i = 0; i < CALLS; i++) {
		struct sim_cell *pin = find_host_pin(world, scope);

		if (sim_find(&world->store, make_id(scope))->cell.state != IDEM_ABSENT)
			assert_int_equal(pin->cell.state, IDEM_STORED);
		else if (idem_cell_may_be_orphan(&pin->id, &pin->cell))
			*pin = (struct sim_cell){0};
		sim_pass(&world->loop, 10);
	}
	world->store.calls = sizeof world->store.faults / sizeof *world->store.faults;
}

TEST(a_running_key_that_was_forgotten_returns_with_its_pin_during_a_purge)
{
	for (unsigned renews = 0; renews < 2; renews++) {
		WORLD(world);
		struct idem_guard *first;

		world.policy.ttl_ms = PURGED_TTL_MS;
		first = begin(&world, '1', 'a', "a.example");
		forget(&world, '1');
		slow_down(&world);
		if (renews)
			sim_pass(&world.loop, world.policy.lease_ms / 3);
		else
			assert_int_equal(complete(first, "paid"), IDEM_PENDING);
		purge_all_along(&world, '1');
		if (renews)
			assert_ok(complete(first, "paid"));
		assert_int_equal(idem_guard_settled_verdict(first), IDEM_RECORDED);
		end_with(first, IDEM_EXECUTE);
		end_with(begin(&world, '1', 'a', "b.example"), IDEM_MISMATCH);
		end_with(begin(&world, '1', 'a', "a.example"), IDEM_REPLAY);
		assert_quiet(&world);
	}
}

TEST(a_running_key_that_the_store_has_lost_returns_with_its_callers_pin_and_releases_both)
{
	WORLD(world);
	struct idem_guard *first = begin(&world, '1', 'a', NULL);

	memset(world.store.cells, 0, sizeof world.store.cells);
	sim_pass(&world.loop, world.policy.lease_ms / 3);
	end_with(begin(&world, '2', 'a', NULL), IDEM_IN_PROGRESS);
	assert_ok(idem_guard_release(first));
	end_with(first, IDEM_EXECUTE);
	assert_int_equal(count_cells(&world), 0);
}

TEST(a_running_key_that_the_store_has_lost_returns_even_if_its_pin_finds_no_room)
{
	WORLD(world);
	struct idem_guard *first = begin(&world, '1', 'a', NULL);

	memset(world.store.cells, 0, sizeof world.store.cells);
	world.store.faults[world.store.calls + 1] = SIM_FULL; /* the call after the one that misses the key */
	assert_ok(complete(first, "paid"));
	assert_int_equal(count_cells(&world), 1);
	end_with(first, IDEM_EXECUTE);
	end_with(begin(&world, '1', 'a', NULL), IDEM_REPLAY);
	assert_quiet(&world);
}

/* The other host's request is rejected, or an operator forgets it too, which leaves its pin. */
TEST(a_record_that_is_restored_stays_with_its_host_whenever_another_has_had_the_key)
{
	unsigned overtaken = 0;

	for (unsigned i = 0; i < 2 * CALLS; i++) {
		WORLD(world);
		struct idem_guard *first = begin(&world, '1', 'a', "a.example"), *other;

		forget(&world, '1');
		slow_down(&world);
		assert_int_equal(complete(first, "paid"), IDEM_PENDING);
		sim_pass(&world.loop, UINT64_C(10) * (i / 2));
		memset(world.store.faults, 0, sizeof world.store.faults);
		other = begin(&world, '1', 'a', "b.example");
		assert_int_not_equal(idem_guard_verdict(other), IDEM_REPLAY);
		if (idem_guard_verdict(other) == IDEM_EXECUTE) {
			overtaken++;
			assert_ok(i % 2 ? idem_guard_release(other) : complete(other, "other"));
			forget(&world, '1');
		}
		idem_guard_free(other);
		sim_pass(&world.loop, 100);
		end_with(first, IDEM_EXECUTE);
		end_with(begin(&world, '1', 'a', "b.example"), IDEM_MISMATCH);
		end_with(begin(&world, '1', 'a', "a.example"), IDEM_REPLAY);
		assert_quiet(&world);
	}
	assert_in_range(overtaken, 1, 2 * CALLS - 1);
}

TEST(a_key_moves_to_a_new_scope_with_its_pin_during_a_purge)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard_setup setup = {.request = {.id = *make_id('2'), .fingerprint = {{'a'}}},
	                                 .pin = IDEM_PIN_HOST,
	                                 .pin_text = bytes_of("a.example")};
	struct idem_guard *retry;

	world.policy.ttl_ms = PURGED_TTL_MS;
	setup.request.policy = world.policy;
	end_with(begin(&world, '1', 'a', "a.example"), IDEM_EXECUTE);
	assert_ok(idem_guard_set_up(&world.env, &setup, &events, &host, &retry));
	idem_guard_set_former_id(retry, make_id('1'));
	assert_ok(idem_guard_begin(retry));
	slow_down(&world);
	assert_int_equal(resolve_done(retry, "paid"), IDEM_PENDING);
	purge_all_along(&world, '2');
	end_with(retry, IDEM_REPLAY);
	assert_int_equal(find_host_pin(&world, '2')->cell.attempt, 2); /* stored cells depend on it */
	end_with(begin(&world, '2', 'a', "b.example"), IDEM_MISMATCH);
}

TEST(a_routes_pin_tells_the_settings_of_the_execution_before)
{
	WORLD(world);

	for (uint8_t settings = 1; settings <= 3; settings++) {
		struct idem_route_pin route = {.path = 0x7070707070707070, .settings = {{settings}}};
		struct host host = {0};
		const struct idem_guard_setup setup = {.request.policy = world.policy, .route_pin = &route};
		struct idem_guard *guard;

		assert_ok(idem_guard_set_up(&world.env, &setup, &events, &host, &guard));
		assert_ok(idem_guard_begin(guard));
		assert_int_equal(route.had_earlier, settings > 1);
		assert_int_equal(route.earlier.b[0], settings - 1);
		assert_ok(idem_guard_release(guard));
		end_with(guard, IDEM_EXECUTE);
	}
}

TEST(a_stored_pin_with_a_short_name_belongs_to_a_route)
{
	assert_true(idem_pin_is_of_route(&(struct idem_id){IDEM_PIN_PREFIX "pppppppp"}));
}
