/* Work that blocks, on a thread of its own: see offload.h. */
#include "offload.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "../base/clock.h"
#include "../base/container.h"
#include "thread.h"

enum { WORKING, FINISHED, CANCELLED };

struct idem_offload {
	struct idem_loop *loop;
	const struct idem_offload_ops *ops;
	void *data;
	struct idem_fd bell;
	atomic_int state;
	atomic_int users; /* the thread and the loop's side; the last one frees it */
};

/* ---- exit and fork ---- */

/*
 * Both wait for our threads, which may be inside Kerberos, OpenSSL or the resolver.  exit(3) destroys the
 * state of those, and the thread then aborts the process.  fork(2) copies their locks, and the child then
 * hangs when it connects.  A thread that takes longer than this is waiting for the network.
 */
#define WAIT_MAX_MS 500
/* On a busy machine, loading certificates or hashing a password can outlast that. */
#define EXIT_WAIT_MAX_MS 2000

static atomic_bool exiting;
static atomic_int working; /* threads of this process */
static atomic_int running; /* those of them that have not paused */
static atomic_int forking; /* threads in fork(2) that have stopped waiting */
static _Atomic uint64_t newest_work_ms;
static int handler_error;

static void
sleep_briefly(void)
{
	(void)nanosleep(&(struct timespec){0, 1000000}, NULL);
}

static void
before_exit(void)
{
	uint64_t until_ms = idem_clock_ms(CLOCK_MONOTONIC) + EXIT_WAIT_MAX_MS;

	/* Set before the check, so that a thread that resumes after the check sees it. */
	atomic_store(&exiting, true);
	while (atomic_load(&running) > 0 && idem_clock_ms(CLOCK_MONOTONIC) < until_ms)
		sleep_briefly();
}

/* It waits only shortly after work has begun, so one thread that hangs does not delay every fork. */
static void
before_fork(void)
{
	uint64_t until_ms = idem_clock_ms(CLOCK_MONOTONIC) + WAIT_MAX_MS;

	for (;;) {
		/* Set before the check, so that a thread that starts after the check sees it. */
		atomic_fetch_add(&forking, 1);
		if (atomic_load(&working) == 0 || idem_clock_ms(CLOCK_MONOTONIC) >= until_ms ||
		    idem_clock_ms(CLOCK_MONOTONIC) >= atomic_load(&newest_work_ms) + WAIT_MAX_MS)
			return;
		atomic_fetch_sub(&forking, 1);
		sleep_briefly();
	}
}

static void
after_fork_in_parent(void)
{
	atomic_fetch_sub(&forking, 1);
}

static void
after_fork_in_child(void)
{
	atomic_store(&exiting, false);
	atomic_store(&working, 0);
	atomic_store(&running, 0);
	atomic_store(&forking, 0);
}

/* At load time, because a fork(2) that has begun does not call new handlers. */
__attribute__((constructor)) static void
register_fork_handlers(void)
{
	handler_error = pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child);
}

/* Exit handlers run in reverse order, so OpenSSL's must be registered first.  Without an option,
 * OPENSSL_init_crypto() does nothing. */
static void
register_exit_handler(void)
{
	if (OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS, NULL) != 1 || atexit(before_exit) != 0)
		handler_error = ENOMEM;
}

int
idem_offload_watch_exit(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	int rc = pthread_once(&once, register_exit_handler);

	return rc != 0 ? rc : handler_error;
}

static void
count_thread(void)
{
	atomic_store(&newest_work_ms, idem_clock_ms(CLOCK_MONOTONIC));
	atomic_fetch_add(&working, 1);
	atomic_fetch_add(&running, 1);
}

static void
uncount_thread(void)
{
	atomic_fetch_sub(&running, 1);
	atomic_fetch_sub(&working, 1);
}

static void
wait_for_forks(void)
{
	while (atomic_load(&forking) > 0)
		sleep_briefly();
}

void
idem_offload_stop_if_exiting(void)
{
	if (!atomic_load(&exiting))
		return;
	uncount_thread();
	for (;;)
		(void)pause();
}

void
idem_offload_thread_busy(void)
{
	count_thread();
	wait_for_forks();
	idem_offload_stop_if_exiting();
}

void
idem_offload_thread_pause(void)
{
	atomic_fetch_sub(&running, 1);
}

void
idem_offload_thread_resume(void)
{
	atomic_fetch_add(&running, 1);
	idem_offload_stop_if_exiting();
}

void
idem_offload_thread_idle(void)
{
	/* Otherwise the thread's end would free its state in OpenSSL, when exit(3) no longer waits. */
	OPENSSL_thread_stop();
	uncount_thread();
}

bool
idem_offload_is_exiting(void)
{
	return atomic_load(&exiting);
}

/* ---- the work ---- */

static void
leave(struct idem_offload *offload)
{
	if (atomic_fetch_sub(&offload->users, 1) > 1)
		return;
	(void)close(offload->bell.fd);
	free(offload);
}

static void *
work(void *data)
{
	struct idem_offload *offload = data;
	uint64_t one = 1;

	wait_for_forks();
	offload->ops->work(offload->data);
	if (atomic_exchange(&offload->state, FINISHED) == CANCELLED) {
		offload->ops->discard(offload->data);
	} else {
		ssize_t rang = write(offload->bell.fd, &one, sizeof one);

		(void)rang; /* the counter is 0: eventfd(2) takes it */
	}
	leave(offload);
	idem_offload_thread_idle();
	return NULL;
}

static void
unwatch(struct idem_offload *offload)
{
	int stopped = offload->loop->ops->fd_watch(offload->loop, &offload->bell, 0);

	(void)stopped; /* stopping cannot fail */
}

static void
bell_rang(struct idem_fd *bell, unsigned readiness)
{
	struct idem_offload *offload = CONTAINER_OF(bell, struct idem_offload, bell);
	const struct idem_offload_ops *ops = offload->ops;
	void *data = offload->data;

	(void)readiness;
	if (atomic_load(&offload->state) != FINISHED)
		return; /* not rung: and this is where the thread's writes become ours */
	unwatch(offload);
	leave(offload);
	ops->done(data);
}

static int
start_thread(struct idem_offload *offload)
{
	pthread_t thread;
	int rc = idem_offload_watch_exit();

	if (rc != 0)
		return rc;
	count_thread();
	rc = idem_thread_start(&thread, PTHREAD_CREATE_DETACHED, work, offload);
	if (rc != 0)
		uncount_thread();
	return rc;
}

static int
start(struct idem_offload *offload)
{
	int rc;

	offload->bell.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (offload->bell.fd < 0)
		return IDEM_E_SYSTEM;
	rc = offload->loop->ops->fd_watch(offload->loop, &offload->bell, IDEM_READABLE);
	if (rc == IDEM_OK && (errno = start_thread(offload)) != 0) {
		unwatch(offload);
		rc = IDEM_E_SYSTEM;
	}
	if (rc != IDEM_OK)
		(void)close(offload->bell.fd);
	return rc;
}

int
idem_offload_start(struct idem_offload **ret, struct idem_loop *loop, const struct idem_offload_ops *ops,
                   void *data)
{
	struct idem_offload *offload = calloc(1, sizeof *offload);
	int rc;

	if (offload == NULL)
		return IDEM_E_NOMEM;
	offload->loop = loop;
	offload->ops = ops;
	offload->data = data;
	offload->bell.ready = bell_rang;
	atomic_init(&offload->state, WORKING);
	atomic_init(&offload->users, 2);
	rc = start(offload);
	if (rc != IDEM_OK)
		free(offload);
	else
		*ret = offload;
	return rc;
}

void
idem_offload_cancel(struct idem_offload *offload)
{
	unwatch(offload);
	if (atomic_exchange(&offload->state, CANCELLED) == FINISHED)
		offload->ops->discard(offload->data);
	leave(offload);
}
