/* Work on a thread of its own: it is done on the loop's thread, or discarded, and never both. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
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

static const struct idem_offload_ops locking = {hold_the_lock, is_done, is_discarded};

static void
assert_child_finds_the_lock_free(void)
{
	pid_t child = fork();
	int status;

	assert_int_not_equal(child, -1);
	if (child == 0)
		_exit(atomic_load(&locked));
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

/* What the next fork() starts after it has waited, as another thread might. */
static struct {
	struct idem_loop *loop;
	struct job *job;
} late;

static void
start_late_work(void)
{
	struct idem_offload *offload;

	if (late.job != NULL && idem_offload_start(&offload, late.loop, &locking, late.job) == IDEM_OK)
		(void)usleep(10000); /* time to take the lock, which it must not do */
	late.job = NULL;
}

/* The handlers before a fork run in reverse order, so this one must be registered first. */
__attribute__((constructor)) static void
register_late_work(void)
{
	if (pthread_atfork(start_late_work, NULL, NULL) != 0)
		abort();
}

TEST(fork_waits_for_work_and_holds_new_work_back)
{
	struct idem_offload *offload;
	struct job job, late_job;

	set_up(&job, &late.loop);
	late_job = job;
	assert_ok(idem_offload_start(&offload, late.loop, &locking, &job));
	while (!atomic_load(&locked) && idem_poll_loop_run(late.loop, &job.done, 1) == IDEM_PENDING)
		;
	assert_child_finds_the_lock_free();
	assert_ok(idem_poll_loop_run(late.loop, &job.done, 10000));

	late.job = &late_job;
	assert_child_finds_the_lock_free();
	assert_ok(idem_poll_loop_run(late.loop, &late_job.done, 10000));
	idem_poll_loop_free(late.loop);
}

TEST(fork_goes_on_without_work_that_hangs)
{
	struct idem_offload *offload;
	struct idem_loop *loop;
	struct job job;

	set_up(&job, &loop);
	(void)pthread_mutex_lock(&job.gate);
	assert_ok(idem_offload_start(&offload, loop, &ops, &job));
	assert_int_equal(idem_poll_loop_run(loop, &job.done, 20), IDEM_PENDING);
	assert_child_finds_the_lock_free();
	(void)pthread_mutex_unlock(&job.gate);
	assert_ok(idem_poll_loop_run(loop, &job.done, 10000));
	idem_poll_loop_free(loop);
}
