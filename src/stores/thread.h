/* The library's own threads. */
#ifndef IDEM_STORES_THREAD_H
#define IDEM_STORES_THREAD_H

#include <pthread.h>
#include <signal.h>

/* As pthread_create(3), but the thread blocks all signals: those are for the host's own threads. */
static inline int
idem_thread_start(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *data), void *data)
{
	sigset_t all, before;
	int error;

	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	error = pthread_create(thread, attributes, run, data);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	return error;
}

#endif
