/* Replaces stores/offload.c, for the engine's cooperative threads. */
#include "../src/stores/offload.h"

#include <pthread.h>
#include <stdlib.h>

#include "../src/base/container.h"

struct idem_offload {
	struct idem_timer result; /* is armed when the work is done */
	struct idem_loop *loop;
	const struct idem_offload_ops *ops;
	void *data;
	bool is_cancelled;
};

static void
finish(struct idem_timer *timer)
{
	struct idem_offload *offload = CONTAINER_OF(timer, struct idem_offload, result);

	if (offload->is_cancelled)
		offload->ops->discard(offload->data);
	else
		offload->ops->done(offload->data);
	free(offload);
}

static void *
run_offloaded(void *data)
{
	struct idem_offload *offload = data;

	offload->ops->work(offload->data);
	offload->loop->ops->timer_start(offload->loop, &offload->result, 0);
	return NULL;
}

int
idem_offload_start(struct idem_offload **ret, struct idem_loop *loop, const struct idem_offload_ops *ops,
                   void *data)
{
	struct idem_offload *offload = malloc(sizeof *offload);

	if (offload == NULL)
		return IDEM_E_NOMEM;
	*offload = (struct idem_offload){.result.fire = finish, .loop = loop, .ops = ops, .data = data};
	if (pthread_create(&(pthread_t){0}, NULL, run_offloaded, offload) != 0) {
		free(offload);
		return IDEM_E_NOMEM;
	}
	*ret = offload;
	return IDEM_OK;
}

void
idem_offload_cancel(struct idem_offload *offload)
{
	offload->is_cancelled = true;
}

/*
 * Natively, the functions below make exit(3) and fork(2) wait for threads.  WebAssembly has neither call, so
 * they are stubs.
 */

int
idem_offload_watch_exit(void)
{
	return 0;
}

bool
idem_offload_is_exiting(void)
{
	return false;
}

void
idem_offload_stop_if_exiting(void)
{
}

void idem_offload_thread_busy(void) __attribute__((alias("idem_offload_stop_if_exiting")));
void idem_offload_thread_idle(void) __attribute__((alias("idem_offload_stop_if_exiting")));
void idem_offload_thread_pause(void) __attribute__((alias("idem_offload_stop_if_exiting")));
void idem_offload_thread_resume(void) __attribute__((alias("idem_offload_stop_if_exiting")));
