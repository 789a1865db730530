/*
 * A handle from the inside: a store and its loop on a thread of its own, and the jobs that other threads
 * have for it.
 */
#ifndef IDEM_CALLS_HANDLE_H
#define IDEM_CALLS_HANDLE_H

#include <pthread.h>

#include <idem/call.h>
#include <idem/guard.h>

/*
 * Something to do on the handle's thread.  It is its caller's, who may wait for it; one that nobody waits for
 * may be freed by run() itself.
 */
struct job {
	void (*run)(struct job *job);
	struct job *next;
	pthread_cond_t ended; /* only for who waits */
	bool is_over;
};

struct idem {
	struct idem_guard_env env;
	struct idem_policy policy;
	pid_t process;
	void *region; /* of a memory store, or NULL */
	size_t region_len;

	/* The thread's own. */
	pthread_t thread;
	struct idem_fd wake; /* an eventfd: there are jobs */
	bool stopping;       /* the last job has come */
	uint64_t end_at_ms;  /* and after this time nothing is waited for, by the loop's clock */
	bool stop;           /* for the loop */

	/* Under the lock. */
	pthread_mutex_t lock;
	struct job *first, **last;
};

/* Hands it over and returns. */
void idem_handle_post(struct idem *idem, struct job *job);

/* Hands it over, and waits until idem_handle_end_job() was called for it. */
int idem_handle_do(struct idem *idem, struct job *job) IDEM_MUST_CHECK;

/* On the thread: who waits may go on, and free the job. */
void idem_handle_end_job(struct idem *idem, struct job *job);

/* Is this the process that opened it? */
bool idem_handle_is_ours(const struct idem *idem);

#endif
