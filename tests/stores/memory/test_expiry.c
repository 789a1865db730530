/* What is over is removed by later writes, a few cells each, and never before its time. */
#define REGION_BYTES ((size_t)64 << 20)
#include "stage.h"

#define CELLS 200000
#define HOUR_MS UINT64_C(3600000)
#define DAY_MS 86400000
/* The most that one write may remove besides its own cell. */
#define BOUND 4
/* Enough for a round of the average shard.  Keys fall unevenly, so a round of each shard takes more. */
#define ROUND_WRITES 40000

static uint64_t
cells(struct stage *stage)
{
	struct idem_memory_usage usage;

	assert_ok(idem_memory_usage(stage->actor.store, &usage));
	return usage.cells;
}

static void
insert(struct stage *stage, uint64_t first, uint64_t count, uint64_t ttl_ms)
{
	for (uint64_t i = 0; i < count; i++) {
		struct request request = actor_request(first + i, 1000, ttl_ms);

		assert_int_equal(actor_claim(&stage->actor, &request, NULL), IDEM_EXECUTE);
	}
}

/* One write: a claim if it is odd, the release of that claim if it is even.  How many cells it removed. */
static uint64_t
write_once(struct stage *stage, uint64_t number)
{
	static struct claim claim;
	struct request request = actor_request(number / 2, 1000, DAY_MS);
	uint64_t before = cells(stage), after;

	if (number % 2 == 0) {
		assert_int_equal(actor_claim(&stage->actor, &request, &claim), IDEM_EXECUTE);
		after = cells(stage);
		return before + 1 - after;
	}
	assert_int_equal(actor_settle(&stage->actor, &request, &claim, IDEM_RELEASE, bytes_of("")),
	                 IDEM_RECORDED);
	after = cells(stage);
	return before - 1 - after;
}

TEST_F(each_write_removes_a_few_of_those_that_are_over_until_none_is_left)
{
	struct stage *stage = *state;
	uint64_t number = 0;

	insert(stage, 1, CELLS, 60000);
	assert_int_equal(cells(stage), CELLS);
	for (; number < 2000; number++)
		assert_int_equal(write_once(stage, 10000000 + number), 0); /* none is over */
	memory_world_advance(&stage->world, 3 * (uint64_t)DAY_MS);
	for (; cells(stage) > 0 && number < CELLS; number++)
		assert_in_range(write_once(stage, 10000000 + number), 0, BOUND);
	assert_int_equal(cells(stage), 0);
}

TEST_F(the_living_stay_among_the_dead)
{
	enum { LIVING = 2000, DEAD = 20000 };
	struct stage *stage = *state;

	for (uint64_t i = 0; i < LIVING; i++) {
		insert(stage, 1 + i, 1, 10 * (uint64_t)DAY_MS);
		insert(stage, 1000000 + i * (DEAD / LIVING), DEAD / LIVING, 60000);
	}
	memory_world_advance(&stage->world, 3 * (uint64_t)DAY_MS);
	for (uint64_t number = 0; number < 2 * (uint64_t)ROUND_WRITES; number++)
		(void)write_once(stage, 20000000 + number);
	assert_int_equal(cells(stage), LIVING);
	for (uint64_t i = 0; i < LIVING; i++) {
		struct request request = actor_request(1 + i, 1000, DAY_MS);

		assert_int_equal(actor_claim(&stage->actor, &request, NULL), IDEM_IN_DOUBT);
	}
}

static void
write_often(struct stage *stage, uint64_t count)
{
	static uint64_t number = 50000000;

	for (uint64_t end = number + count; number < end; number++)
		(void)write_once(stage, number);
}

TEST_F(what_is_written_at_any_time_of_a_round_is_removed_after_its_end)
{
	struct stage *stage = *state;

	insert(stage, 1, 1000, 1000 * (uint64_t)DAY_MS);
	for (uint64_t i = 0; i < 30; i++) {
		insert(stage, 10000 + i * 300, 300, 60000);
		memory_world_advance(&stage->world, i % 3 * HOUR_MS);
		write_often(stage, ROUND_WRITES / 10);
	}
	memory_world_advance(&stage->world, HOUR_MS);
	write_often(stage, 2 * ROUND_WRITES);
	assert_int_equal(cells(stage), 1000);
}

TEST_F(what_one_round_finds_alive_is_removed_by_a_later_one)
{
	struct stage *stage = *state;

	insert(stage, 1, 1000, 1000 * (uint64_t)DAY_MS);
	insert(stage, 10000, 500, 60000);
	insert(stage, 20000, 500, 5 * HOUR_MS);
	memory_world_advance(&stage->world, HOUR_MS);
	write_often(stage, 2 * ROUND_WRITES);
	assert_int_equal(cells(stage), 1500);
	memory_world_advance(&stage->world, 5 * HOUR_MS);
	write_often(stage, 2 * ROUND_WRITES);
	assert_int_equal(cells(stage), 1000);
}

/* Renewed, completed: each write counts anew, and the sweep must know it. */
TEST_F(a_cell_that_was_written_again_lives_as_long_as_its_last_write_says)
{
	struct stage *stage = *state;
	struct request request = actor_request(1, 1000, DAY_MS);
	struct claim claim;

	assert_int_equal(actor_claim(&stage->actor, &request, &claim), IDEM_EXECUTE);
	for (int day = 0; day < 5; day++) {
		memory_world_advance(&stage->world, DAY_MS - 1);
		assert_int_equal(actor_renew(&stage->actor, &request, &claim), IDEM_RECORDED);
		for (uint64_t number = 0; number < 40000; number++)
			(void)write_once(stage, 30000000 + number);
	}
	assert_int_equal(actor_complete(&stage->actor, &request, &claim, bytes_of("x")), IDEM_RECORDED);
	memory_world_advance(&stage->world, DAY_MS - 1);
	assert_int_equal(actor_claim(&stage->actor, &request, NULL), IDEM_REPLAY);
}

TEST_F(a_time_beyond_all_counting_is_no_end)
{
	struct stage *stage = *state;

	for (uint64_t i = 0; i < 2000; i++) {
		insert(stage, 100 + i, 1, UINT64_MAX);
		insert(stage, 100000 + 60 * i, 60, 60000);
	}
	memory_world_advance(&stage->world, 40000 * (uint64_t)DAY_MS);
	for (uint64_t number = 0; number < 200000; number++)
		(void)write_once(stage, 40000000 + number);
	assert_int_equal(cells(stage), 2000);
	for (uint64_t i = 0; i < 2000; i++) {
		struct request request = actor_request(100 + i, 1000, DAY_MS);

		assert_int_equal(actor_claim(&stage->actor, &request, NULL), IDEM_IN_DOUBT);
	}
}

static int
execute(struct stage *stage, uint64_t number, uint64_t ttl_ms, size_t len)
{
	static const uint8_t response[900000];
	struct request request = actor_request(number, 1000, ttl_ms);
	struct claim claim;
	int verdict = actor_claim(&stage->actor, &request, &claim);

	if (verdict != IDEM_EXECUTE)
		return verdict;
	return actor_complete(&stage->actor, &request, &claim, (struct idem_bytes){response, len});
}

/* A few large records in many buckets: a short sweep finds none of them. */
TEST_F(no_write_is_refused_while_expired_records_hold_the_room)
{
	enum { LIVING = 60 }; /* 87 % of the region */
	struct stage *stage = *state;

	for (uint64_t number = 1; number < 600; number++) {
		assert_int_equal(execute(stage, number, (uint64_t)LIVING * 1000, 900000), IDEM_RECORDED);
		memory_world_advance(&stage->world, 1000);
	}
}

TEST_F(a_full_store_finds_the_one_record_that_has_expired_since_it_refused)
{
	struct stage *stage = *state;
	uint64_t number = 100;

	for (uint64_t hours = 1; hours <= 10; hours++)
		assert_int_equal(execute(stage, hours, hours * HOUR_MS, 900000), IDEM_RECORDED);
	for (int hours = 1; hours <= 10; hours++) {
		while (execute(stage, number++, DAY_MS, 20000) == IDEM_RECORDED)
			;
		memory_world_advance(&stage->world, HOUR_MS);
		assert_int_equal(execute(stage, number++, DAY_MS, 20000), IDEM_RECORDED);
	}
}

TEST_F(one_round_of_expiry_leaves_the_living_alone)
{
	struct stage *stage = *state;
	uint64_t steps = 0;
	bool more;

	insert(stage, 1, 1000, DAY_MS);
	insert(stage, 10000, CELLS, 60000);
	memory_world_advance(&stage->world, HOUR_MS);
	do {
		assert_ok(idem_memory_expire(stage->actor.store, &more));
		steps++;
	} while (more);
	assert_int_equal(cells(stage), 1000);
	assert_true(steps > CELLS / 500); /* each one is short */
}

/* Each shard keeps blocks for some new cells. */
TEST_F(new_keys_are_refused_before_the_reserve_is_used_up)
{
	struct stage *stage = *state;
	struct idem_memory_usage usage;

	for (uint64_t number = 1; execute(stage, number, DAY_MS, 20000) == IDEM_RECORDED; number++)
		;
	assert_ok(idem_memory_usage(stage->actor.store, &usage));
	assert_true(usage.bytes_total - usage.bytes_used > usage.bytes_total / 17);
}
