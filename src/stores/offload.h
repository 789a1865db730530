/*
 * Work that blocks (a name to resolve, a connection to make), on a thread of its own.
 *
 * The thread lives as long as the work; what it made is handed to the loop's thread.  fork(2) waits
 * for it up to half a second, and exit(3) up to two seconds.
 */
#ifndef IDEM_STORES_OFFLOAD_H
#define IDEM_STORES_OFFLOAD_H

#include <idem/loop.h>

struct idem_offload;

struct idem_offload_ops {
	void (*work)(void *data);    /* on the thread; all signals are blocked there */
	void (*done)(void *data);    /* later, on the loop's thread; data is the caller's again */
	void (*discard)(void *data); /* instead of done() if it was cancelled; on either thread */
};

/*
 * Starts a thread.  One of done() and discard() is called, once, and ends the life of *ret; neither from
 * inside this function.  IDEM_OK, IDEM_E_NOMEM, or IDEM_E_SYSTEM (no descriptor, no thread); then data is
 * still the caller's.
 */
int idem_offload_start(struct idem_offload **ret, struct idem_loop *loop, const struct idem_offload_ops *ops,
                       void *data) IDEM_MUST_CHECK;

/* Not after done(). What is done cannot be stopped: discard() comes when it ends, perhaps from inside this
 * call. */
void idem_offload_cancel(struct idem_offload *offload);

/*
 * exit(3) and fork(2) wait for busy threads, and only those may use OpenSSL.  work() begins and ends busy;
 * other threads begin idle.  Once exit(3) has begun, busy() never returns, so hold no lock when you call it.
 */
void idem_offload_thread_busy(void);
void idem_offload_thread_idle(void);
/* Call it before you start such another thread.  Returns 0 or an error number. */
int idem_offload_watch_exit(void) IDEM_MUST_CHECK;

/* A busy thread pauses while it waits for the network.  exit(3) then goes on, and resume() never returns. */
void idem_offload_thread_pause(void);
void idem_offload_thread_resume(void);
/* For a busy thread: never returns once exit(3) has begun. */
void idem_offload_stop_if_exiting(void);
bool idem_offload_is_exiting(void);

#endif
