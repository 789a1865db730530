/* What the engine needs and WebAssembly lacks, where neither a macro nor JavaScript can supply it. */
#define _GNU_SOURCE
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <jansson.h>

#include "../src/stores/lmdb/gateway.h"
#include "../src/stores/shared_lock.h"
#include "../src/stores/wake.h"
#include "turns.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

double IMPORTED(time_of_day_ms)(void);

/* WASI's own function would make a BigInt for each call. */
int
clock_gettime(clockid_t clock, struct timespec *ret_now)
{
	int64_t us = (int64_t)((clock == CLOCK_REALTIME ? time_of_day_ms() : now_ms()) * 1000);

	*ret_now = (struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
	return 0;
}

time_t
time(time_t *ret_now)
{
	time_t now = (time_t)(time_of_day_ms() / 1000);

	if (ret_now != NULL)
		*ret_now = now;
	return now;
}

json_t *
json_sprintf(const char *format, ...)
{
	va_list args;
	json_t *value;
	char *text;
	int len;

	va_start(args, format);
	len = vasprintf(&text, format, args);
	va_end(args);
	if (len < 0)
		return NULL;
	value = json_stringn(text, (size_t)len);
	free(text);
	return value;
}

/* With one thread, every lock is free. */

int
idem_shared_lock_init(pthread_mutex_t *lock)
{
	return IDEM_OK;
}

int
idem_shared_lock(pthread_mutex_t *lock, bool *ret_died)
{
	*ret_died = false;
	return IDEM_OK;
}

void
idem_shared_unlock(pthread_mutex_t *lock)
{
}

int
idem_shared_lock_repaired(pthread_mutex_t *lock)
{
	return IDEM_OK;
}

/* There are no sockets for hints, so a request that waits polls the store. */

int
idem_wake_watch(struct wake *wake, struct idem_watch *watch)
{
	return IDEM_E_UNAVAILABLE;
}

void
idem_wake_unwatch(struct wake *wake, struct idem_watch *watch)
{
}

void
idem_wake_init(struct wake *wake, struct wake_board *board, struct idem_loop *loop)
{
}

void
idem_wake_ring_from(const struct wake *wake, const struct idem_id *id)
{
}

void
idem_wake_close(struct wake *wake)
{
}

/* There is no LMDB. */

void
idem_lmdb_serve_gateway(struct idem_store *base)
{
}
