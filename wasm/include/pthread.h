/* Threads are cooperative: a thread runs until it waits (threads.c).  So locking does nothing. */
#pragma once
#include <sys/types.h>
#include <time.h>

#define PTHREAD_ONCE_INIT 0
#define PTHREAD_CREATE_DETACHED 1

#define pthread_once(once, run) (*(once) ? 0 : (*(once) = 1, (run)(), 0))
#define pthread_atfork(before, in_parent, in_child) ((void)(in_child), 0)
#define pthread_attr_init(attributes) 0
#define pthread_attr_getstacksize(attributes, ret_bytes) (*(ret_bytes) = 0, 0)
#define pthread_attr_setstacksize(attributes, bytes) 0
#define pthread_attr_setdetachstate(attributes, state) ((void)(state), 0)
#define pthread_attr_destroy(attributes) 0
#define pthread_mutex_init(lock, attributes) 0
#define pthread_mutex_lock(lock) 0
#define pthread_mutex_unlock(lock) 0
#define pthread_mutex_destroy(lock) 0
#define pthread_condattr_init(attributes) ((void)(attributes), 0)
#define pthread_condattr_setclock(attributes, clock) 0
#define pthread_condattr_destroy(attributes) 0
#define pthread_cond_init(condition, attributes) 0
#define pthread_cond_destroy(condition) 0

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *data);
int pthread_cond_broadcast(pthread_cond_t *condition);
/* until is a time of the monotonic clock. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until);
