/* What the pauses between commits cost and gain.  Time is simulated: it passes when the writer sleeps. */
#include <time.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

#define COMMITS 10000
#define COMMIT_US 2000
#define NEVER UINT64_MAX

static struct lmdb_env env = {.lock = PTHREAD_MUTEX_INITIALIZER};
static uint64_t now_us, follows_us, oversleep_us;

uint64_t __wrap_idem_lmdb_uptime_us(void);
int __wrap_nanosleep(const struct timespec *duration, struct timespec *left);

uint64_t
__wrap_idem_lmdb_uptime_us(void)
{
	return now_us;
}

int
__wrap_nanosleep(const struct timespec *duration, struct timespec *left)
{
	static struct op follower;

	(void)left;
	now_us += (uint64_t)duration->tv_nsec / 1000 + oversleep_us;
	if (now_us >= follows_us && env.queue.first == NULL)
		idem_lmdb_list_add(&env.queue, &follower);
	return 0;
}

struct percent {
	uint64_t caught; /* of the operations that follow an answer */
	uint64_t paused; /* of the commits' time */
};

static struct percent
run_commits(uint64_t follow_after_us, uint64_t wake_late_us)
{
	uint64_t caught = 0, paused_us = 0;

	follows_us = follow_after_us;
	oversleep_us = wake_late_us;
	for (int i = 0; i < COMMITS; i++) {
		now_us = 0;
		idem_lmdb_list_init(&env.queue);
		idem_lmdb_gather(&env, 1, COMMIT_US);
		caught += env.queue.first != NULL;
		paused_us += now_us;
	}
	return (struct percent){100 * caught / COMMITS, 100 * paused_us / COMMITS / COMMIT_US};
}

TEST(a_pause_ends_when_the_operations_have_come)
{
	struct percent result;

	env.pause_budget_us = 0;
	result = run_commits(200, 0);
	assert_int_equal(result.caught, 100);
	assert_int_equal(result.paused, 10);
}

TEST(pauses_cost_little_once_the_backend_is_slow)
{
	(void)run_commits(200, 0);
	assert_in_range(run_commits(NEVER, 0).paused, 0, 2);
}

TEST(pauses_cost_little_on_busy_processors)
{
	assert_in_range(run_commits(200, 4000).paused, 0, 2);
}

TEST(pauses_come_back_after_the_process_was_suspended)
{
	(void)run_commits(NEVER, 3600000000);
	assert_in_range(run_commits(200, 0).caught, 95, 100);
}
