/*
 * Pauses briefly between two commits, so that more operations join the second one.
 *
 * With a fast backend, the response is ready for recording right after its claim is answered, and the
 * client's next claim may follow as quickly.  Without a pause, each of these operations would just miss a
 * commit and have to wait for the next: three flushes instead of two.
 *
 * With a slow backend or busy processors, a pause only delays the other operations.  So pauses have a budget.
 * The budget gains the time that pauses are estimated to save, plus 2% of the writer's time.  It loses the
 * time that they waste.
 */
#include <sys/param.h>
#include <time.h>

#include "team.h"

#define PAUSE_MAX_US 2000
#define POLL_US 50
#define ALLOWANCE_PERCENT 2
/* The budget for pauses stays within plus or minus this, so that the writer soon adapts to a new load. */
#define BUDGET_MAX_US 20000

size_t
idem_lmdb_count_waiting(struct lmdb_env *env)
{
	size_t count = env->leading ? idem_lmdb_team_count_posted(env) : 0;

	(void)pthread_mutex_lock(&env->lock);
	for (const struct op *op = env->queue.first; op != NULL && count < BATCH_OPS; op = op->next)
		count++;
	(void)pthread_mutex_unlock(&env->lock);
	return count;
}

/*
 * Pauses until the expected number of operations is queued, but at most for limit_us.  Polls the queue, so
 * that other threads need not wake this thread for each operation.
 *
 * Returns an estimate of the time saved: the unused part of limit_us, which is negative if this thread woke
 * too late.  Returns 0 if it did not pause, and minus the time paused if too few operations came.
 */
static int64_t
pause_for(struct lmdb_env *env, size_t expected, int64_t limit_us)
{
	static const struct timespec interval = {.tv_nsec = POLL_US * 1000L};
	uint64_t began_us = idem_lmdb_uptime_us();
	int64_t paused_us = 0;

	while (idem_lmdb_count_waiting(env) < expected) {
		if (paused_us + POLL_US > limit_us)
			return -paused_us;
		(void)nanosleep(&interval, NULL); /* waking early does no harm */
		paused_us = (int64_t)(idem_lmdb_uptime_us() - began_us);
	}
	return paused_us > 0 ? limit_us - paused_us : 0;
}

void
idem_lmdb_gather(struct lmdb_env *env, size_t expected, uint64_t commit_us)
{
	/*
	 * Limit the pause to half a commit's time.  Each operation waits through two pauses, so a longer
	 * pause would cost more than the commit that it saves.
	 */
	int64_t limit_us = (int64_t)MIN(commit_us / 2, PAUSE_MAX_US);
	int64_t budget_us = env->pause_budget_us + (int64_t)commit_us * ALLOWANCE_PERCENT / 100;

	if (budget_us > 0)
		budget_us += pause_for(env, MIN(expected, BATCH_OPS), limit_us);
	env->pause_budget_us = MAX(-BUDGET_MAX_US, MIN(budget_us, BUDGET_MAX_US));
}
