/* Work that blocks, on a thread of its own: see offload.h. */
#include "offload.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "../engine/container.h"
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

/* A thread that takes longer than this is waiting for the network. */
#define WAIT_MAX_MS 500

static const struct timespec one_ms = {0, 1000000};
static atomic_int working, forking; /* threads of this process */
static int handlers_error;

/*
 * No thread should be inside Kerberos or OpenSSL at exit(3) or fork(2).  The first destroys their state, so
 * the thread aborts the process.  The second copies their locks, so the child can never connect.
 */
static void
wait_for_threads(void)
{
	for (int ms = 0; ms < WAIT_MAX_MS && atomic_load(&working) > 0; ms++)
		(void)nanosleep(&one_ms, NULL);
}

static void
before_fork(void)
{
	atomic_fetch_add(&forking, 1);
	wait_for_threads();
}

static void
after_fork_in_parent(void)
{
	atomic_fetch_sub(&forking, 1);
}

static void
after_fork_in_child(void)
{
	atomic_store(&working, 0);
	atomic_store(&forking, 0);
}

/* A new thread does not count as working while it waits here, or it would delay the fork. */
static void
wait_for_forks(void)
{
	while (atomic_load(&forking) > 0) {
		atomic_fetch_sub(&working, 1);
		(void)nanosleep(&one_ms, NULL);
		atomic_fetch_add(&working, 1);
	}
}

/* Exit handlers run in reverse order, so OpenSSL's must be registered first. */
static void
register_handlers(void)
{
	if (OPENSSL_init_crypto(0, NULL) != 1 ||
	    pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child) != 0 ||
	    atexit(wait_for_threads) != 0)
		handlers_error = ENOMEM;
}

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
	atomic_fetch_sub(&working, 1);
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
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_attr_t attributes;
	pthread_t thread;
	int rc = pthread_once(&once, register_handlers);

	if (rc == 0)
		rc = handlers_error != 0 ? handlers_error : pthread_attr_init(&attributes);
	if (rc != 0)
		return rc;
	atomic_fetch_add(&working, 1);
	rc = pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	if (rc == 0)
		rc = idem_thread_start(&thread, &attributes, work, offload);
	if (rc != 0)
		atomic_fetch_sub(&working, 1);
	(void)pthread_attr_destroy(&attributes);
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
