/*
 * idem/loop.h - the event loop on which guards and stores run.
 *
 * Guards and stores need timers, and must learn when a file descriptor is ready.  A host, the program that
 * embeds Idem, implements four functions over its event loop (nginx, libuv, epoll).  A program without a loop
 * uses idem_poll_loop_new().
 *
 * Threads.  A loop, and every store and guard on it, belongs to one thread.  The loop runs callbacks on that
 * thread, and never from inside one of the four functions.
 *
 * Guards and the memory store start no threads.  The LMDB store writes on a thread of its own, and the Redis
 * and PostgreSQL stores start threads to resolve names or to connect.  These threads block all signals, and
 * use no loop.  A handle of idem/call.h runs a loop on its own thread.
 *
 * Blocking.  A request never makes the loop's thread wait for a server or for an fsync.  That thread does
 * take short locks in the memory and LMDB stores, and reads LMDB's mapped file.  Opening or closing a store
 * can block.
 */
#ifndef IDEM_LOOP_H
#define IDEM_LOOP_H

#include <stdalign.h>

#include <idem/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The bytes that a timer reserves for the loop, so that starting it needs no allocation. */
#define IDEM_LOOP_HOST_BYTES 128

/* An event loop of any kind. */
struct idem_loop;

/*
 * A one-shot timer.  Its owner zeroes it, sets fire and background, and must not move or free it while it is
 * armed.
 */
struct idem_timer {
	/*
	 * Is called when the timer expires.  The timer is no longer armed then, so the callback may restart
	 * or free it.
	 */
	void (*fire)(struct idem_timer *timer);

	/* If true, a host that is shutting down need not wait for it.  The poll loop ignores this. */
	bool background;

	bool armed;                                           /* set by the loop; read-only for others */
	alignas(16) unsigned char host[IDEM_LOOP_HOST_BYTES]; /* private to the loop */
};

/* The events that a descriptor is watched for, or ready for, as bit flags. */
enum idem_readiness {
	IDEM_READABLE = 1, /* also set at end of file and on errors */
	IDEM_WRITABLE = 2, /* a write would not block */
};

/* A level-triggered watch on a descriptor.  Its owner must not move or free it while it is watched. */
struct idem_fd {
	int fd;                                                   /* the owner closes it */
	void (*ready)(struct idem_fd *watch, unsigned readiness); /* called whenever fd is ready */
	void *host; /* private to the loop; NULL before the first watch */
};

/* The functions that a loop implements. */
struct idem_loop_ops {
	/* Returns a monotonic time in milliseconds.  It may be cached for one iteration of the loop. */
	uint64_t (*now_ms)(struct idem_loop *loop);

	/* Starts the timer, or restarts it if it is armed.  Cannot fail. */
	void (*timer_start)(struct idem_loop *loop, struct idem_timer *timer, uint64_t after_ms);

	/* Stops the timer.  Does nothing if it is not armed. */
	void (*timer_stop)(struct idem_loop *loop, struct idem_timer *timer);

	/*
	 * Sets the events for which watch->fd is watched, as flags of enum idem_readiness.  0 ends the watch,
	 * which cannot fail, and must happen before the descriptor is closed.  Returns IDEM_OK, IDEM_E_NOMEM,
	 * or IDEM_E_SYSTEM with errno set.
	 */
	IDEM_MUST_CHECK int (*fd_watch)(struct idem_loop *loop, struct idem_fd *watch, unsigned readiness);
};

/* Each implementation of a loop has this as its first member. */
struct idem_loop {
	const struct idem_loop_ops *ops; /* all four functions are required */
};

/* ---- a loop for programs that have none ---- */

/* Creates a loop that uses poll(2).  Returns IDEM_OK, or IDEM_E_NOMEM and leaves *ret_loop untouched. */
IDEM_API int idem_poll_loop_new(struct idem_loop **ret_loop) IDEM_MUST_CHECK;

/* Frees such a loop.  Close its stores first.  NULL is allowed. */
IDEM_API void idem_poll_loop_free(struct idem_loop *loop);

/*
 * Runs the loop until *stop is true or timeout_ms has passed.  stop is checked after every callback, and may
 * be NULL.  A negative timeout_ms means no limit.  Do not call this from a callback of the same loop.
 *
 * Returns IDEM_OK if *stop is true.  Returns IDEM_PENDING after the timeout, or if no timer is armed and no
 * descriptor is watched.  Returns IDEM_E_SYSTEM if poll(2) fails.
 */
IDEM_API int idem_poll_loop_run(struct idem_loop *loop, const bool *stop, int64_t timeout_ms) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
