/*
 * The writer: one thread for each environment, which takes what is queued, writes it in one transaction, and
 * sends the answers back.  While it waits for the disk, the next batch gathers.
 *
 * The writer checks the index for write errors before each commit.  If a page cannot be written, the kernel
 * silently restores its old contents, so the index must be rebuilt.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "../rules.h"
#include "../thread.h"
#include "team.h"

#define BATCH_BYTES ((size_t)4 << 20)

#define TICK_MS 1000
/* Between two steps of a sweep; others, in other processes too, have a turn. */
#define SWEEP_PAUSE_MS 1
#define REPAIR_EVERY_MS 500
/* A leader resigns after this time without work of its own, so that an idle process is safe to suspend. */
#define LEAD_IDLE_MS 100
/* A member that keeps getting answers checks its own files after this time. */
#define FOLLOW_MS 100

/* ---- answers ---- */

/* Gives an answer to the handle's thread.  The lock is held. */
static void
deliver(struct op *op)
{
	struct lmdb_store *store = op->store;
	uint64_t one = 1;

	store->pending--;
	if (store->closed) {
		idem_lmdb_op_free(op);
		if (store->pending == 0)
			free(store);
		return;
	}
	if (store->done.first == NULL) {
		ssize_t rang = write(store->bell.fd, &one, sizeof one);

		(void)rang; /* a counter that cannot take more rings too: eventfd(2) */
	}
	idem_lmdb_list_add(&store->done, op);
}

/* Answers the operations that are as durable as they must be, and counts them. */
static size_t
answer_held(struct lmdb_env *env)
{
	uint64_t durable = env->sync == IDEM_LMDB_SYNC_PROCESS ? UINT64_MAX : atomic_load(&env->run->durable);
	struct op_list later, now;
	size_t answered = 0;
	struct op *op;

	idem_lmdb_list_init(&later);
	idem_lmdb_list_init(&now);
	while ((op = idem_lmdb_list_take(&env->held)) != NULL) {
		answered += op->commit <= durable;
		if (op->commit > durable)
			idem_lmdb_list_add(&later, op);
		else if (op->store == NULL)
			idem_lmdb_team_answer(env, op);
		else
			idem_lmdb_list_add(&now, op);
	}
	if (env->leading)
		idem_lmdb_team_wake_answered(env);
	while ((op = idem_lmdb_list_take(&later)) != NULL)
		idem_lmdb_list_add(&env->held, op);
	for (op = now.first; op != NULL; op = op->next)
		if (op->applied && idem_rule_is_news(&op->write, &op->expect))
			idem_wake_ring(&env->run->board, env->ring_fd, &op->id);
	(void)pthread_mutex_lock(&env->lock);
	while ((op = idem_lmdb_list_take(&now)) != NULL)
		deliver(op);
	(void)pthread_mutex_unlock(&env->lock);
	return answered;
}

static size_t
answer_or_hold(struct lmdb_env *env, struct op **ops, size_t count)
{
	for (size_t i = 0; i < count; i++)
		idem_lmdb_list_add(&env->held, ops[i]);
	return answer_held(env);
}

/* Passes on the leader's answers.  False: there were none. */
static bool
collect(struct lmdb_env *env, struct op **ops)
{
	size_t count = idem_lmdb_team_collect(env, ops);

	if (count == 0)
		return false;
	idem_lmdb_report_ops(env, ops, count);
	answer_or_hold(env, ops, count);
	return true;
}

/* Answers all held operations, without waiting for another commit.  The gate is held for reading. */
static void
flush_held(struct lmdb_env *env)
{
	if (env->held.first == NULL)
		return;
	if (atomic_load(&env->status) == IDEM_OK)
		idem_lmdb_sync(env);
	else
		idem_lmdb_fail_held(env);
	answer_held(env);
}

/* ---- the loop ---- */

static struct timespec
after_ms(uint64_t ms)
{
	struct timespec time;

	(void)clock_gettime(CLOCK_MONOTONIC, &time);
	time.tv_sec += (time_t)(ms / 1000);
	time.tv_nsec += (long)(ms % 1000) * 1000000;
	if (time.tv_nsec >= 1000000000) {
		time.tv_sec++;
		time.tv_nsec -= 1000000000;
	}
	return time;
}

/* The lock is held. */
static bool
is_idle(const struct lmdb_env *env)
{
	return env->queue.first == NULL && env->held.first == NULL && env->posted_count == 0;
}

/* Waits for work.  False: the end, and nothing is left. */
static bool
wait_for_work(struct lmdb_env *env)
{
	struct timespec until = after_ms(env->due ? SWEEP_PAUSE_MS : TICK_MS);
	bool more;

	(void)pthread_mutex_lock(&env->lock);
	while (is_idle(env) && !env->stopping)
		if (pthread_cond_timedwait(&env->wanted, &env->lock, &until) == ETIMEDOUT)
			break;
	more = !is_idle(env) || !env->stopping;
	(void)pthread_mutex_unlock(&env->lock);
	return more;
}

static size_t
take_batch(struct lmdb_env *env, struct op **ops)
{
	size_t bytes = 0, count = env->leading ? idem_lmdb_team_take(env, ops) : 0;

	(void)pthread_mutex_lock(&env->lock);
	if (env->queue.first != NULL)
		env->own_work_ms = idem_lmdb_uptime_ms();
	while (env->queue.first != NULL && count < BATCH_OPS && bytes < BATCH_BYTES) {
		bytes += env->queue.first->write.payload.len;
		ops[count++] = idem_lmdb_list_take(&env->queue);
	}
	(void)pthread_mutex_unlock(&env->lock);
	return count;
}

static bool
nothing_is_queued(struct lmdb_env *env)
{
	return idem_lmdb_count_waiting(env) == 0;
}

/* Closes what is broken and opens it again; it is not made anew. */
static void
repair(struct lmdb_env *env)
{
	uint64_t now_ms = idem_lmdb_uptime_ms();
	char why[WHY_MAX] = "";
	int rc;

	if (env->repair_tried_ms != 0 && now_ms - env->repair_tried_ms < REPAIR_EVERY_MS)
		return;
	env->repair_tried_ms = now_ms;
	idem_lmdb_fail_held(env);
	answer_held(env);
	(void)pthread_rwlock_wrlock(&env->gate);
	idem_lmdb_env_close(env);
	rc = idem_lmdb_env_open(env, false, why, sizeof why);
	(void)pthread_rwlock_unlock(&env->gate);
	if (rc != IDEM_OK) {
		idem_lmdb_report(env, TROUBLE_OPEN, why);
		return;
	}
	(void)idem_lmdb_run_claim_thread(env); /* closing has ended the claim */
	idem_lmdb_report_recovery(env, TROUBLE_OPEN);
}

static void
fail_batch(struct op **ops, size_t count, int status)
{
	for (size_t i = 0; i < count; i++)
		ops[i]->status = status;
}

/* Also while there is always something to write. */
static void
look_for_dead_readers(struct lmdb_env *env)
{
	uint64_t now_ms = idem_lmdb_uptime_ms();

	if (now_ms - env->readers_checked_ms < TICK_MS)
		return;
	env->readers_checked_ms = now_ms;
	(void)idem_lmdb_forget_dead_readers(env);
}

/* What is queued, or if that is nothing, what there is to tidy up. */
static size_t
write_batch(struct lmdb_env *env, struct op **ops)
{
	size_t count;

	look_for_dead_readers(env);
	idem_lmdb_save_findings(env);
	if (nothing_is_queued(env)) {
		idem_lmdb_tick(env);
		return 0;
	}
	/* Other processes may have the lock for some time: whatever comes meanwhile belongs to the batch. */
	idem_lmdb_batch_begin(env);
	count = take_batch(env, ops);
	idem_lmdb_batch(env, ops, count);
	return count;
}

/* With the gate held for reading.  The status is the health of the files, which the caller has just checked.
 */
static void
work(struct lmdb_env *env, struct op **ops, int status)
{
	uint64_t before = env->last_commit, began_us = idem_lmdb_uptime_us();
	size_t count, waiting, answered;

	if (status == IDEM_OK) {
		count = write_batch(env, ops);
	} else {
		idem_lmdb_env_fail(env, status);
		idem_lmdb_fail_held(env);
		count = take_batch(env, ops);
		fail_batch(ops, count, status);
	}
	waiting = idem_lmdb_count_waiting(env);
	answered = answer_or_hold(env, ops, count);
	collect(env, ops); /* what we posted before we led */
	if (env->held.first != NULL && idem_lmdb_flush_choose(env, idem_lmdb_uptime_us() - began_us))
		flush_held(env);
	/* A flush is due anyway, and could include what follows these answers. */
	if (env->leading && answered > 0 && env->held.first != NULL && env->last_commit != before)
		idem_lmdb_gather(env, waiting + answered, idem_lmdb_uptime_us() - began_us);
	/* The next commit makes this one durable, if one is coming. */
	if (nothing_is_queued(env) || env->last_commit == before)
		flush_held(env);
}

/* A process that must reopen or remap its files does that alone, because it waits for its readers then. */
static bool
is_fit_for_team(struct lmdb_env *env)
{
	return idem_lmdb_env_health_of_all(env) == IDEM_OK && !idem_lmdb_env_is_outgrown(env);
}

/* Writes for the whole team while there is work.  The process is fit for it.  False: another process leads.
 */
static bool
lead(struct lmdb_env *env, struct op **ops)
{
	if (!idem_lmdb_team_lead(env))
		return false;
	env->leading = true;
	if (env->posted_count > 0)
		env->own_work_ms = idem_lmdb_uptime_ms();
	do {
		work(env, ops, IDEM_OK);
		/* Another thread may be waiting to enlarge the map. */
		(void)pthread_rwlock_unlock(&env->gate);
		(void)pthread_rwlock_rdlock(&env->gate);
	} while (!nothing_is_queued(env) && idem_lmdb_uptime_ms() - env->own_work_ms < LEAD_IDLE_MS &&
	         is_fit_for_team(env));
	flush_held(env);
	env->leading = false;
	idem_lmdb_team_resign(env);
	return true;
}

/*
 * With the gate held for reading.  Nothing is held before or after it.
 * True: another process leads, and all our work is posted.
 */
static bool
work_in_team(struct lmdb_env *env, struct op **ops)
{
	if (is_fit_for_team(env)) {
		bool all_posted;

		if (lead(env, ops))
			return false;
		env->due = false; /* the leader sweeps */
		all_posted = idem_lmdb_team_post(env);
		if (lead(env, ops))
			return false;
		idem_lmdb_save_findings(env); /* the leader cannot see them */
		if (all_posted)
			return true;
	} else {
		idem_lmdb_team_recall(env);
		if (idem_lmdb_team_lead(env)) /* only to answer for a dead leader */
			idem_lmdb_team_resign(env);
	}
	if (env->posted_count == 0) {
		work(env, ops, idem_lmdb_env_health_of_all(env));
		flush_held(env);
	}
	return false;
}

/* Lets handles post, unless something is queued. */
static bool
let_handles_post(struct lmdb_env *env)
{
	bool allowed;

	(void)pthread_mutex_lock(&env->lock);
	allowed = env->handles_post = env->queue.first == NULL;
	(void)pthread_mutex_unlock(&env->lock);
	return allowed;
}

/* Passes on answers while they keep coming.  Handles post meanwhile, so this thread wakes half as often. */
static void
follow(struct lmdb_env *env, struct op **ops)
{
	uint64_t until_ms = idem_lmdb_uptime_ms() + FOLLOW_MS;

	while (let_handles_post(env)) {
		idem_lmdb_team_wait(env);
		(void)pthread_mutex_lock(&env->lock);
		env->handles_post = false;
		(void)pthread_mutex_unlock(&env->lock);
		if (!collect(env, ops) || !atomic_load(&env->team->has_leader) ||
		    atomic_load(&env->status) != IDEM_OK || idem_lmdb_uptime_ms() >= until_ms)
			return;
	}
}

static void *
write_all(void *data)
{
	struct lmdb_env *env = data;
	struct op *ops[BATCH_OPS];
	pthread_t next;

	/*
	 * A robust mutex holds its owner's thread id.  If a thread is killed while it waits for one that
	 * holds its own id, the kernel releases the mutex, although the owner may be a living thread of
	 * another PID namespace.  So a thread whose id is in use leaves the work to a new one.
	 */
	if (!idem_lmdb_run_claim_thread(env) &&
	    idem_thread_start(&next, PTHREAD_CREATE_JOINABLE, write_all, env) == 0) {
		(void)pthread_join(next, NULL);
		return NULL;
	}
	(void)prctl(PR_SET_NAME, "idem-lmdb"); /* as top(1) shows it */
	while (wait_for_work(env)) {
		bool follows = false;

		if (atomic_load(&env->status) != IDEM_OK && env->posted_count == 0)
			repair(env);
		(void)pthread_rwlock_rdlock(&env->gate);
		if (env->team != NULL)
			follows = work_in_team(env, ops);
		else
			work(env, ops, idem_lmdb_env_health_of_all(env));
		(void)pthread_rwlock_unlock(&env->gate);
		if (follows) {
			follow(env, ops);
		} else if (env->posted_count > 0) {
			idem_lmdb_team_wait(env);
			collect(env, ops);
		}
	}
	return NULL;
}

int
idem_lmdb_writer_start(struct lmdb_env *env)
{
	return idem_thread_start(&env->writer, PTHREAD_CREATE_JOINABLE, write_all, env) == 0 ? IDEM_OK
	                                                                                     : IDEM_E_NOMEM;
}

void
idem_lmdb_writer_stop(struct lmdb_env *env)
{
	(void)pthread_mutex_lock(&env->lock);
	env->stopping = true;
	(void)pthread_cond_signal(&env->wanted);
	if (env->handles_post)
		idem_lmdb_team_wake(env);
	(void)pthread_mutex_unlock(&env->lock);
	(void)pthread_join(env->writer, NULL);
}
