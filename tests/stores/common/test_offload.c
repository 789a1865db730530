/* Work on a thread of its own: it is done on the loop's thread, or discarded, and never both. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/offload.h"
#include "../../support/test.h"

struct job {
	pthread_mutex_t gate; /* held: the work waits */
	pthread_t loops_thread;
	int result;
	bool done;
	atomic_int discarded;
};

static void
do_work(void *data)
{
	struct job *job = data;

	assert_false(pthread_equal(pthread_self(), job->loops_thread));
	(void)pthread_mutex_lock(&job->gate);
	job->result = 42;
	(void)pthread_mutex_unlock(&job->gate);
}

static void
is_done(void *data)
{
	struct job *job = data;

	assert_true(pthread_equal(pthread_self(), job->loops_thread));
	job->done = true;
}

static void
is_discarded(void *data)
{
	struct job *job = data;

	atomic_fetch_add(&job->discarded, 1);
}

static const struct idem_offload_ops ops = {do_work, is_done, is_discarded};

static void
set_up(struct job *job, struct idem_loop **ret_loop)
{
	*job = (struct job){.gate = PTHREAD_MUTEX_INITIALIZER, .loops_thread = pthread_self()};
	assert_ok(idem_poll_loop_new(ret_loop));
}

static void
await_discard(struct job *job)
{
	for (int i = 0; i < 10000 && atomic_load(&job->discarded) == 0; i++)
		(void)usleep(1000);
	assert_int_equal(atomic_load(&job->discarded), 1);
}

/* ---- fork ---- */

/* Stands for a library's lock, which nobody would unlock in a child. */
static atomic_bool locked;

static void
hold_the_lock(void *data)
{
	(void)data;
	atomic_store(&locked, true);
	(void)usleep(20000);
	atomic_store(&locked, false);
}

/* With a loop of its own, so that any thread can call it.  False: the work was not done. */
static bool
run_other_work(void)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;
	bool done;

	set_up(&job, &loop);
	done = idem_offload_start(&offload, loop, &ops, &job) == IDEM_OK &&
	       idem_poll_loop_run(loop, &job.done, 10000) == IDEM_OK;
	idem_poll_loop_free(loop);
	return done;
}

static void
assert_child_finds_no_lock(void)
{
	pid_t child = fork();
	int status;

	assert_int_not_equal(child, -1);
	if (child == 0)
		_exit(atomic_load(&locked));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

/* If this is set, the next fork() starts its work at the last moment, as another thread might. */
static struct job *late_job;
static struct idem_loop *late_loop;

static void
start_late_work(void)
{
	static const struct idem_offload_ops locking = {hold_the_lock, is_done, is_discarded};
	struct idem_offload *offload;

	if (late_job != NULL && idem_offload_start(&offload, late_loop, &locking, late_job) == IDEM_OK)
		(void)usleep(10000); /* time to take the lock, which it must not do */
	late_job = NULL;
}

/* The handlers before a fork run in reverse order, so this one is registered before the library's. */
__attribute__((constructor(101))) static void
register_late_work(void)
{
	if (pthread_atfork(start_late_work, NULL, NULL) != 0)
		abort();
}

/* It comes first, because the handlers must be in place before the first work of a process. */
TEST(work_that_starts_during_a_fork_waits_for_it)
{
	struct job job;

	set_up(&job, &late_loop);
	late_job = &job;
	assert_child_finds_no_lock();
	assert_ok(idem_poll_loop_run(late_loop, &job.done, 10000));
	idem_poll_loop_free(late_loop);
}

static void
hold_the_lock_until_other_work_is_done(void *data)
{
	(void)data;
	atomic_store(&locked, true);
	(void)usleep(20000);
	atomic_store(&locked, !run_other_work());
}

TEST(a_fork_waits_for_work_and_lets_other_work_start_meanwhile)
{
	static const struct idem_offload_ops slow = {hold_the_lock_until_other_work_is_done, is_done,
	                                             is_discarded};
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;

	set_up(&job, &loop);
	assert_ok(idem_offload_start(&offload, loop, &slow, &job));
	while (!atomic_load(&locked) && idem_poll_loop_run(loop, &job.done, 1) == IDEM_PENDING)
		;
	assert_child_finds_no_lock();
	assert_ok(idem_poll_loop_run(loop, &job.done, 10000));
	idem_poll_loop_free(loop);
}

static long
count_sleeps(void)
{
	struct rusage usage;

	assert_int_equal(getrusage(RUSAGE_SELF, &usage), 0);
	return usage.ru_nvcsw;
}

TEST(work_that_hangs_delays_only_one_fork)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;
	long sleeps;

	set_up(&job, &loop);
	(void)pthread_mutex_lock(&job.gate);
	assert_ok(idem_offload_start(&offload, loop, &ops, &job));
	assert_child_finds_no_lock();
	sleeps = count_sleeps();
	assert_child_finds_no_lock();
	assert_in_range(count_sleeps() - sleeps, 0, 50); /* a fork that waits sleeps hundreds of times */
	(void)pthread_mutex_unlock(&job.gate);
	assert_ok(idem_poll_loop_run(loop, &job.done, 10000));
	idem_poll_loop_free(loop);
}

/* ---- results and cancellation ---- */

TEST(the_result_comes_to_the_loop)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;

	set_up(&job, &loop);
	for (int i = 0; i < 100; i++) {
		job.result = 0;
		job.done = false;
		assert_ok(idem_offload_start(&offload, loop, &ops, &job));
		assert_false(job.done);
		assert_ok(idem_poll_loop_run(loop, &job.done, 10000));
		assert_int_equal(job.result, 42);
	}
	assert_int_equal(atomic_load(&job.discarded), 0);
	idem_poll_loop_free(loop);
}

TEST(what_is_cancelled_in_time_is_discarded_when_it_ends)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;

	set_up(&job, &loop);
	(void)pthread_mutex_lock(&job.gate);
	assert_ok(idem_offload_start(&offload, loop, &ops, &job));
	idem_offload_cancel(offload);
	assert_int_equal(atomic_load(&job.discarded), 0);
	(void)pthread_mutex_unlock(&job.gate);
	await_discard(&job);
	assert_int_equal(idem_poll_loop_run(loop, NULL, 10), IDEM_PENDING);
	assert_false(job.done);
	idem_poll_loop_free(loop);
}

TEST(what_is_cancelled_at_any_moment_is_discarded_once)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;

	set_up(&job, &loop);
	for (useconds_t i = 0; i < 200; i++) {
		atomic_store(&job.discarded, 0);
		assert_ok(idem_offload_start(&offload, loop, &ops, &job));
		(void)usleep(i); /* that the thread has got a little further each time */
		idem_offload_cancel(offload);
		await_discard(&job);
	}
	assert_false(job.done);
	idem_poll_loop_free(loop);
}

/* Its exit code tells that the process outlived the work. */
static void
end_the_process(void *data)
{
	(void)data;
	(void)usleep(20000);
	_exit(42);
}

TEST(exit_waits_for_work_that_was_cancelled)
{
	static const struct idem_offload_ops slow = {end_the_process, is_done, is_discarded};
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;
	pid_t child;
	int status;

	assert_int_equal(fflush(NULL), 0);
	child = fork();
	assert_int_not_equal(child, -1);
	if (child == 0) {
		set_up(&job, &loop);
		if (idem_offload_start(&offload, loop, &slow, &job) == IDEM_OK)
			idem_offload_cancel(offload);
		exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 42);
}
