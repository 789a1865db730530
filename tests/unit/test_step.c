/* The protocol's steps, one by one, against a store in virtual time. */
#include "sim.h"

struct world {
	struct sim_loop loop;
	struct sim_store store;
	unsigned seed;
	struct idem_policy policy;
};

static struct world
world_make(void)
{
	struct world world = {.loop = sim_loop_make(), .seed = 1, .policy = {1000, 60000, false}};

	return world;
}

#define WORLD(name)                                                                                          \
	struct world name = world_make();                                                                    \
	name.store = sim_store_make(&name.loop)

static struct idem_op
op_make(struct world *world, enum idem_verb verb, char request)
{
	struct idem_op op = {.verb = verb, .policy = world->policy};

	memset(op.id.b, 7, sizeof op.id.b);
	memset(op.fingerprint.b, request, sizeof op.fingerprint.b);
	assert_ok(sim_random(&world->seed, op.fresh.b, sizeof op.fresh.b));
	return op;
}

static void
perform(struct world *world, struct idem_op *op)
{
	struct idem_io io = {0};
	bool more = idem_step(op, NULL, &io);

	while (more) {
		assert_int_equal(world->store.base.ops->cas(&world->store.base, &io), IDEM_OK);
		more = idem_step(op, &io, &io);
	}
}

static struct idem_op
claim(struct world *world, char request)
{
	struct idem_op op = op_make(world, IDEM_CLAIM, request);

	perform(world, &op);
	return op;
}

static enum idem_verdict
settle(struct world *world, enum idem_verb verb, struct idem_op *won, const char *payload)
{
	struct idem_op op = op_make(world, verb, (char)won->fingerprint.b[0]);

	op.owner = won->won;
	op.attempt = won->attempt;
	op.payload = bytes_of(payload);
	perform(world, &op);
	assert_ok(op.status);
	if (verb == IDEM_RENEW && op.verdict == IDEM_RECORDED)
		won->won = op.won;
	return op.verdict;
}

TEST(the_first_executes_and_the_others_are_told_to_wait)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a'), second;

	assert_int_equal(first.verdict, IDEM_EXECUTE);
	assert_int_equal(first.attempt, 1);
	assert_memory_equal(&first.won, &first.fresh, sizeof first.won);
	sim_pass(&world.loop, 400);
	second = claim(&world, 'a');
	assert_int_equal(second.verdict, IDEM_IN_PROGRESS);
	assert_int_equal(second.wait_ms, 600);
}

TEST(a_completed_request_is_replayed_until_its_ttl_is_over)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a'), later;

	sim_pass(&world.loop, 900);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &first, "done"), IDEM_RECORDED);
	sim_pass(&world.loop, 59999);
	later = claim(&world, 'a');
	assert_int_equal(later.verdict, IDEM_REPLAY);
	assert_memory_equal(later.found.payload.data, "done", 4);
	sim_pass(&world.loop, 1);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_EXECUTE);
}

TEST(a_mismatch_is_found_in_every_state_and_shows_nothing)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a'), other;
	static const struct idem_cell nothing;

	for (int i = 0; i < 3; i++) {
		other = claim(&world, 'b');
		assert_int_equal(other.verdict, IDEM_MISMATCH);
		assert_memory_equal(&other.found, &nothing, sizeof nothing);
		if (i == 0)
			assert_int_equal(settle(&world, IDEM_GIVE_UP, &first, ""), IDEM_RECORDED);
		if (i == 1) {
			world.policy.retry_in_doubt = true;
			first = claim(&world, 'a');
			assert_int_equal(first.attempt, 2);
			assert_int_equal(settle(&world, IDEM_COMPLETE, &first, "x"), IDEM_RECORDED);
		}
	}
	assert_int_equal(claim(&world, 'a').verdict, IDEM_REPLAY);
}

TEST(a_broken_lease_is_in_doubt_and_its_owner_may_still_complete)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a');

	sim_pass(&world.loop, 1000);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_IN_DOUBT);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &first, "late"), IDEM_RECORDED);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_REPLAY);
}

TEST(a_dead_owners_key_stays_in_doubt_for_the_ttl)
{
	WORLD(world);

	(void)claim(&world, 'a');
	sim_pass(&world.loop, 60999);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_IN_DOUBT);
	sim_pass(&world.loop, 1);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_EXECUTE);
}

TEST(under_retry_a_broken_lease_is_taken_over_and_the_stale_owner_is_lost)
{
	WORLD(world);
	struct idem_op first, second;

	world.policy.retry_in_doubt = true;
	first = claim(&world, 'a');
	sim_pass(&world.loop, 1000);
	second = claim(&world, 'a');
	assert_int_equal(second.verdict, IDEM_EXECUTE);
	assert_int_equal(second.attempt, 2);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &first, "stale"), IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_RELEASE, &first, ""), IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_RENEW, &first, ""), IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_GIVE_UP, &first, ""), IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &second, "fresh"), IDEM_RECORDED);
	assert_int_equal(settle(&world, IDEM_RENEW, &second, ""), IDEM_LOST);
	assert_memory_equal(claim(&world, 'a').found.payload.data, "fresh", 5);
}

TEST(a_renewed_lease_is_not_broken)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a');

	for (int i = 0; i < 10; i++) {
		sim_pass(&world.loop, 900);
		assert_int_equal(settle(&world, IDEM_RENEW, &first, ""), IDEM_RECORDED);
		assert_int_equal(claim(&world, 'a').wait_ms, 1000);
	}
	assert_int_equal(settle(&world, IDEM_COMPLETE, &first, ""), IDEM_RECORDED);
}

TEST(a_released_key_is_new_but_not_if_an_earlier_attempt_is_unknown)
{
	WORLD(world);
	struct idem_op op = claim(&world, 'a');

	assert_int_equal(settle(&world, IDEM_RELEASE, &op, ""), IDEM_RECORDED);
	op = claim(&world, 'b');
	assert_int_equal(op.attempt, 1);
	assert_int_equal(settle(&world, IDEM_GIVE_UP, &op, ""), IDEM_RECORDED);
	world.policy.retry_in_doubt = true;
	op = claim(&world, 'b');
	assert_int_equal(op.attempt, 2);
	assert_int_equal(settle(&world, IDEM_RELEASE, &op, ""), IDEM_RECORDED);
	world.policy.retry_in_doubt = false;
	assert_int_equal(claim(&world, 'b').verdict, IDEM_IN_DOUBT);
	world.policy.retry_in_doubt = true;
	assert_int_equal(claim(&world, 'b').attempt, 3);
}

/* Performs an op whose first reply is lost, as the guard would: the same io again. */
static struct idem_op
with_a_lost_reply(struct world *world, struct idem_op op, enum sim_fault fault)
{
	struct idem_io io = {0};

	world->store.faults[world->store.calls] = fault;
	assert_true(idem_step(&op, NULL, &io));
	assert_int_equal(world->store.base.ops->cas(&world->store.base, &io), IDEM_OK);
	assert_false(idem_step(&op, &io, &io));
	assert_int_equal(op.status, IDEM_E_INDOUBT);
	do
		assert_int_equal(world->store.base.ops->cas(&world->store.base, &io), IDEM_OK);
	while (idem_step(&op, &io, &io));
	assert_ok(op.status);
	return op;
}

TEST(every_step_may_be_repeated_when_its_reply_was_lost)
{
	static const enum idem_verb verbs[] = {IDEM_COMPLETE, IDEM_RELEASE, IDEM_RENEW, IDEM_GIVE_UP};
	static const enum sim_fault faults[] = {SIM_LOSE_BEFORE, SIM_LOSE_AFTER};

	for (size_t i = 0; i < 8; i++) {
		WORLD(world);
		struct idem_op won, op;

		won = with_a_lost_reply(&world, op_make(&world, IDEM_CLAIM, 'a'), faults[i % 2]);
		assert_int_equal(won.verdict, IDEM_EXECUTE);
		assert_int_equal(won.attempt, 1);
		op = op_make(&world, verbs[i / 2], 'a');
		op.owner = won.won;
		op.attempt = won.attempt;
		op = with_a_lost_reply(&world, op, faults[i % 2]);
		assert_int_equal(op.verdict, IDEM_RECORDED);
	}
}

TEST(an_error_is_no_verdict)
{
	WORLD(world);
	struct idem_op op = op_make(&world, IDEM_CLAIM, 'a');

	world.store.faults[0] = SIM_UNAVAILABLE;
	perform(&world, &op);
	assert_int_equal(op.status, IDEM_E_UNAVAILABLE);
	assert_int_equal(op.verdict, IDEM_UNDECIDED);
}

TEST(payloads_are_asked_for_by_all_but_renewals)
{
	WORLD(world);
	struct idem_op op = op_make(&world, IDEM_CLAIM, 'a');
	struct idem_io io = {0};

	assert_true(idem_step(&op, NULL, &io));
	assert_true(io.want_payload);
	op = op_make(&world, IDEM_COMPLETE, 'a');
	assert_true(idem_step(&op, NULL, &io));
	assert_true(io.want_payload);
	op = op_make(&world, IDEM_RENEW, 'a');
	assert_true(idem_step(&op, NULL, &io));
	assert_false(io.want_payload);
}

TEST(what_was_recorded_in_the_owners_name_stays_whatever_the_owner_wants)
{
	static const enum idem_verb verbs[] = {IDEM_RENEW, IDEM_COMPLETE, IDEM_RELEASE, IDEM_GIVE_UP};

	for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
		WORLD(world);
		struct idem_op won = claim(&world, 'a'), op;

		assert_true(sim_record_for(&world.store, &won.id, won.won.b, "theirs"));
		assert_false(sim_record_for(&world.store, &won.id, won.won.b, "again"));
		op = op_make(&world, verbs[i], 'a');
		op.owner = won.won;
		op.attempt = won.attempt;
		op.payload = bytes_of("ours");
		perform(&world, &op);
		assert_ok(op.status);
		assert_int_equal(op.verdict, IDEM_REPLAY);
		assert_int_equal(op.found.state, IDEM_STORED);
		if (verbs[i] != IDEM_RENEW)
			assert_memory_equal(op.found.payload.data, "theirs", 6);
		op = claim(&world, 'a');
		assert_int_equal(op.verdict, IDEM_REPLAY);
		assert_memory_equal(op.found.payload.data, "theirs", 6);
	}
}

TEST(a_lock_that_was_taken_over_cannot_be_recorded_in_the_old_owners_name)
{
	WORLD(world);
	struct idem_op stale = claim(&world, 'a'), next;

	world.policy.retry_in_doubt = true;
	sim_pass(&world.loop, 1000);
	next = claim(&world, 'a');
	assert_int_equal(next.verdict, IDEM_EXECUTE);
	assert_false(sim_record_for(&world.store, &stale.id, stale.won.b, "stale"));
	assert_true(sim_record_for(&world.store, &next.id, next.won.b, "theirs"));
	assert_int_equal(settle(&world, IDEM_COMPLETE, &stale, "ours"), IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &next, "ours"), IDEM_REPLAY);
}

/* What a verb writes first. */
static struct idem_cell
first_write(struct world *world, enum idem_verb verb, uint32_t attempt)
{
	struct idem_op op = op_make(world, verb, 'a');
	struct idem_io io = {0};

	op.owner.b[0] = 1;
	op.attempt = attempt;
	op.label = bytes_of("label");
	op.payload = bytes_of("response");
	assert_true(idem_step(&op, NULL, &io));
	return io.write;
}

TEST(a_label_stands_where_there_is_no_response)
{
	static const struct {
		enum idem_verb verb;
		uint32_t attempt;
		enum idem_state state;
		const char *payload;
	} writes[] = {
		{IDEM_CLAIM, 1, IDEM_LOCKED, "label"},       {IDEM_RENEW, 1, IDEM_LOCKED, "label"},
		{IDEM_COMPLETE, 1, IDEM_STORED, "response"}, {IDEM_GIVE_UP, 1, IDEM_DOUBT, "label"},
		{IDEM_RELEASE, 2, IDEM_DOUBT, "label"},      {IDEM_RELEASE, 1, IDEM_ABSENT, ""},
	};
	WORLD(world);

	for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
		struct idem_cell cell = first_write(&world, writes[i].verb, writes[i].attempt);

		assert_int_equal(cell.state, writes[i].state);
		assert_int_equal(cell.payload.len, strlen(writes[i].payload));
		if (cell.payload.len > 0)
			assert_memory_equal(cell.payload.data, writes[i].payload, cell.payload.len);
	}
}

TEST(verdicts_have_names)
{
	assert_string_equal(idem_verdict_name(IDEM_IN_PROGRESS), "in_progress");
	assert_string_equal(idem_verdict_name((enum idem_verdict)99), "invalid");
}

static struct idem_op
resolve(struct world *world, enum idem_verb verb, const struct idem_op *doubting, const char *payload)
{
	struct idem_op op = op_make(world, verb, (char)doubting->fingerprint.b[0]);

	op.owner = doubting->found.tag;
	op.attempt = doubting->found.attempt;
	op.payload = bytes_of(payload);
	perform(world, &op);
	assert_ok(op.status);
	return op;
}

/* Both kinds of doubt: one that was given up, and one whose owner is not heard of any more. */
static struct idem_op
doubt(struct world *world, bool given_up)
{
	struct idem_op first = claim(world, 'a'), op;

	if (given_up)
		assert_int_equal(settle(world, IDEM_GIVE_UP, &first, ""), IDEM_RECORDED);
	else
		sim_pass(&world->loop, 1000);
	op = claim(world, 'a');
	assert_int_equal(op.verdict, IDEM_IN_DOUBT);
	return op;
}

TEST(a_doubt_that_is_resolved_as_done_is_replayed_from_then_on)
{
	for (int given_up = 0; given_up < 2; given_up++) {
		WORLD(world);
		struct idem_op doubting = doubt(&world, given_up == 1), op, later;

		op = resolve(&world, IDEM_RESOLVE_DONE, &doubting, "charged");
		assert_int_equal(op.verdict, IDEM_REPLAY);
		assert_memory_equal(op.found.payload.data, "charged", 7);
		sim_pass(&world.loop, 59999);
		later = claim(&world, 'a');
		assert_int_equal(later.verdict, IDEM_REPLAY);
		assert_memory_equal(later.found.payload.data, "charged", 7);
		assert_int_equal(later.found.attempt, 1);
		assert_int_equal(claim(&world, 'b').verdict, IDEM_MISMATCH);
		sim_pass(&world.loop, 1);
		assert_int_equal(claim(&world, 'a').verdict, IDEM_EXECUTE);
	}
}

TEST(a_doubt_that_is_resolved_by_a_retry_is_executed_by_one)
{
	for (int given_up = 0; given_up < 2; given_up++) {
		WORLD(world);
		struct idem_op doubting = doubt(&world, given_up == 1), other = claim(&world, 'a'), op;

		op = resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "");
		assert_int_equal(op.verdict, IDEM_EXECUTE);
		assert_int_equal(op.attempt, 2);
		assert_int_equal(resolve(&world, IDEM_RESOLVE_RETRY, &other, "").verdict, IDEM_IN_PROGRESS);
		assert_int_equal(resolve(&world, IDEM_RESOLVE_DONE, &other, "x").verdict, IDEM_IN_PROGRESS);
		assert_int_equal(settle(&world, IDEM_COMPLETE, &op, "second"), IDEM_RECORDED);
		other = resolve(&world, IDEM_RESOLVE_DONE, &other, "x");
		assert_int_equal(other.verdict, IDEM_REPLAY);
		assert_memory_equal(other.found.payload.data, "second", 6);
	}
}

TEST(a_doubt_that_is_gone_or_another_is_not_resolved)
{
	WORLD(world);
	struct idem_op doubting = doubt(&world, true), again, op;

	again = resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "");
	assert_int_equal(settle(&world, IDEM_RELEASE, &again, ""), IDEM_RECORDED);
	op = resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "");
	assert_int_equal(op.verdict, IDEM_IN_DOUBT); /* the same request, but another doubt */
	assert_int_equal(op.found.attempt, 2);
	assert_int_equal(resolve(&world, IDEM_RESOLVE_DONE, &doubting, "x").verdict, IDEM_IN_DOUBT);
	sim_pass(&world.loop, 60000);
	op = resolve(&world, IDEM_RESOLVE_DONE, &doubting, "x");
	assert_int_equal(op.verdict, IDEM_IN_DOUBT); /* done, as was told: it must not be executed */
	assert_int_equal(op.found.state, IDEM_ABSENT);
	op = resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "");
	assert_int_equal(op.verdict, IDEM_EXECUTE);
	assert_int_equal(op.attempt, 1);
}

TEST(an_owner_that_comes_back_keeps_its_key)
{
	WORLD(world);
	struct idem_op first = claim(&world, 'a'), doubting, op;

	sim_pass(&world.loop, 1000);
	doubting = claim(&world, 'a');
	assert_int_equal(settle(&world, IDEM_RENEW, &first, ""), IDEM_RECORDED);
	assert_int_equal(resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "").verdict, IDEM_IN_PROGRESS);
	assert_int_equal(resolve(&world, IDEM_RESOLVE_DONE, &doubting, "x").verdict, IDEM_IN_PROGRESS);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &first, "mine"), IDEM_RECORDED);
	op = resolve(&world, IDEM_RESOLVE_RETRY, &doubting, "");
	assert_int_equal(op.verdict, IDEM_REPLAY);
	assert_memory_equal(op.found.payload.data, "mine", 4);
}

TEST(a_resolution_whose_answer_was_lost_is_recognised)
{
	static const enum idem_verb verbs[] = {IDEM_RESOLVE_DONE, IDEM_RESOLVE_RETRY};

	for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
		WORLD(world);
		struct idem_op doubting = doubt(&world, true), op = op_make(&world, verbs[i], 'a');
		struct idem_io io = {0};

		op.owner = doubting.found.tag;
		op.attempt = doubting.found.attempt;
		op.payload = bytes_of("charged");
		assert_true(idem_step(&op, NULL, &io));
		assert_int_equal(world.store.base.ops->cas(&world.store.base, &io), IDEM_OK);
		assert_true(io.applied);
		assert_int_equal(world.store.base.ops->cas(&world.store.base, &io), IDEM_OK);
		assert_false(io.applied);
		assert_false(idem_step(&op, &io, &io));
		assert_int_equal(op.verdict, i == 0 ? IDEM_REPLAY : IDEM_EXECUTE);
		if (i == 0)
			assert_memory_equal(op.found.payload.data, "charged", 7);
		else
			assert_int_equal(op.attempt, 2);
	}
}

/* The store came back empty, or somebody emptied it, while the request was executed. */
TEST(an_owner_whose_lease_lasts_puts_back_what_the_store_has_lost)
{
	static const struct {
		enum idem_verb verb;
		enum idem_verdict told; /* to a retry */
	} endings[] = {
		{IDEM_COMPLETE, IDEM_REPLAY},
		{IDEM_GIVE_UP, IDEM_IN_DOUBT},
		{IDEM_RENEW, IDEM_IN_PROGRESS},
		{IDEM_RELEASE, IDEM_EXECUTE},
	};

	for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
		for (int held = 0; held < 2; held++) {
			WORLD(world);
			struct idem_op won = claim(&world, 'a'), op = op_make(&world, endings[i].verb, 'a');

			memset(world.store.cells, 0, sizeof world.store.cells);
			op.owner = won.won;
			op.attempt = won.attempt;
			op.held = held;
			op.payload = bytes_of("charged");
			perform(&world, &op);
			assert_ok(op.status);
			assert_int_equal(op.verdict,
			                 held || endings[i].verb == IDEM_RELEASE ? IDEM_RECORDED : IDEM_LOST);
			assert_int_equal(claim(&world, 'a').verdict, held ? endings[i].told : IDEM_EXECUTE);
		}
	}
}

TEST(what_was_put_back_is_its_owners_as_before)
{
	WORLD(world);
	struct idem_op won = claim(&world, 'a'), op = op_make(&world, IDEM_RENEW, 'a');

	memset(world.store.cells, 0, sizeof world.store.cells);
	op.owner = won.won;
	op.attempt = won.attempt;
	op.held = true;
	perform(&world, &op);
	won.won = op.won;
	assert_int_equal(settle(&world, IDEM_RENEW, &won, ""), IDEM_RECORDED);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &won, "charged"), IDEM_RECORDED);
	assert_int_equal(claim(&world, 'a').verdict, IDEM_REPLAY);
}

/* Whoever claimed the key meanwhile has it. */
TEST(nothing_is_put_back_in_the_place_of_another_claim)
{
	WORLD(world);
	struct idem_op won = claim(&world, 'a'), other, op = op_make(&world, IDEM_COMPLETE, 'a');

	memset(world.store.cells, 0, sizeof world.store.cells);
	other = claim(&world, 'a');
	assert_int_equal(other.verdict, IDEM_EXECUTE);
	op.owner = won.won;
	op.attempt = won.attempt;
	op.held = true;
	op.payload = bytes_of("first");
	perform(&world, &op);
	assert_int_equal(op.verdict, IDEM_LOST);
	assert_int_equal(settle(&world, IDEM_COMPLETE, &other, "second"), IDEM_RECORDED);
}

TEST(a_policy_without_doubts_has_none_to_resolve)
{
	WORLD(world);
	struct idem_op op;
	struct idem_io io = {0};

	world.policy.retry_in_doubt = true;
	op = op_make(&world, IDEM_RESOLVE_RETRY, 'a');
	assert_false(idem_step(&op, NULL, &io));
	assert_int_equal(op.status, IDEM_E_INVALID);
}
