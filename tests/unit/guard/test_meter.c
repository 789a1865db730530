/* A guard reports its store operations and waits to the host's meter. */
#include "world.h"

struct counts {
	struct idem_guard_meter meter;
	struct sim_loop *loop;
	int ops, waits, waiting;
	struct {
		enum idem_verb verb;
		int status;
		enum idem_verdict verdict;
		uint64_t took_us;
	} last;
};

static uint64_t
read_clock_us(struct idem_guard_meter *meter)
{
	return 1000 * ((struct counts *)meter)->loop->now_ms;
}

static void
count_op(struct idem_guard_meter *meter, const struct idem_op *op, uint64_t took_us)
{
	struct counts *counts = (struct counts *)meter;

	counts->ops++;
	counts->last.verb = op->verb;
	counts->last.status = op->status;
	counts->last.verdict = op->verdict;
	counts->last.took_us = took_us;
}

static void
count_wait_begin(struct idem_guard_meter *meter)
{
	struct counts *counts = (struct counts *)meter;

	counts->waits++;
	counts->waiting++;
}

static void
count_wait_end(struct idem_guard_meter *meter)
{
	((struct counts *)meter)->waiting--;
}

#define COUNTS(counts, world)                                                                                \
	struct counts counts = {.meter = {read_clock_us, count_op, count_wait_begin, count_wait_end},        \
	                        .loop = &(world).loop};                                                      \
	(world).env.meter = &counts.meter

TEST(a_meter_hears_of_each_operation_and_how_long_it_took)
{
	WORLD(world);
	COUNTS(counts, world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	world.store.faults[0] = SIM_LATE;
	assert_int_equal(idem_guard_begin(guard), IDEM_PENDING);
	assert_int_equal(counts.ops, 0);
	sim_pass(&world.loop, 10);
	assert_int_equal(counts.ops, 1);
	assert_int_equal(counts.last.verb, IDEM_CLAIM);
	assert_int_equal(counts.last.verdict, IDEM_EXECUTE);
	assert_int_equal(counts.last.took_us, 10000);
	sim_pass(&world.loop, 1000); /* a third of the lease */
	assert_int_equal(counts.ops, 2);
	assert_int_equal(counts.last.verb, IDEM_RENEW);
	world.store.faults[2] = SIM_FULL;
	assert_ok(complete(guard, "answer"));
	assert_int_equal(counts.last.verb, IDEM_COMPLETE);
	assert_int_equal(counts.last.status, IDEM_E_FULL);
	idem_guard_free(guard);
	sim_pass(&world.loop, 1000); /* the completion is retried after the host has left */
	assert_int_equal(counts.ops, 4);
	assert_int_equal(counts.last.status, IDEM_OK);
	assert_int_equal(counts.waits, 0);
	assert_quiet(&world);
}

TEST(a_meter_hears_that_a_waiter_waits_until_it_is_decided_or_leaves)
{
	WORLD(world);
	COUNTS(counts, world);
	struct host first_host = {0}, host = {0}, other_host = {0};
	struct idem_guard *first = make_guard(&world, 'a', &first_host), *waiter, *leaver;

	assert_ok(idem_guard_begin(first));
	world.wait_ms = 1000;
	waiter = make_guard(&world, 'a', &host);
	leaver = make_guard(&world, 'a', &other_host);
	assert_int_equal(idem_guard_begin(waiter), IDEM_PENDING);
	assert_int_equal(idem_guard_begin(leaver), IDEM_PENDING);
	assert_int_equal(counts.waiting, 2);
	idem_guard_free(leaver);
	assert_int_equal(counts.waiting, 1);
	sim_pass(&world.loop, 1000);
	assert_int_equal(host.decided, 1);
	assert_int_equal(counts.waiting, 0);
	assert_int_equal(counts.waits, 2);
	assert_ok(idem_guard_release(first));
	idem_guard_free(first);
	idem_guard_free(waiter);
	assert_int_equal(counts.waiting, 0);
	assert_quiet(&world);
}
