/* The library's own threads. */
#ifndef IDEM_STORES_THREAD_H
#define IDEM_STORES_THREAD_H

#include <pthread.h>
#include <signal.h>

/* musl gives a thread 128 kB.  Reading from Redis alone takes half of that. */
#define THREAD_STACK_BYTES_MIN ((size_t)1 << 20)

/*
 * As pthread_create(3), but the thread blocks all signals: those are for the host's own threads.  state is
 * PTHREAD_CREATE_JOINABLE or PTHREAD_CREATE_DETACHED.
 */
static inline int
idem_thread_start(pthread_t *thread, int state, void *(*run)(void *data), void *data)
{
	pthread_attr_t attributes;
	sigset_t all, before;
	size_t stack_bytes;
	int error = pthread_attr_init(&attributes);

	if (error != 0)
		return error;
	error = pthread_attr_getstacksize(&attributes, &stack_bytes);
	if (error == 0 && stack_bytes < THREAD_STACK_BYTES_MIN)
		error = pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES_MIN);
	if (error == 0)
		error = pthread_attr_setdetachstate(&attributes, state);
	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	if (error == 0)
		error = pthread_create(thread, &attributes, run, data);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	(void)pthread_attr_destroy(&attributes);
	return error;
}

#endif
