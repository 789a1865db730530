/* Starts, queues, times out and answers calls.  A call is a compare-and-swap, or one page of a scan. */
#include <stdlib.h>
#include <string.h>

#include "../rules.h"
#include "store.h"

/* ---- the queue ---- */

void
idem_server_store_queue(struct call *call)
{
	call->waiting = true;
	TAILQ_INSERT_TAIL(&call->core->waiting, call, in_queue);
}

void
idem_server_store_queue_first(struct call *call)
{
	call->waiting = true;
	TAILQ_INSERT_HEAD(&call->core->waiting, call, in_queue);
}

static void
end_pause(struct idem_timer *timer)
{
	struct call *call = CONTAINER_OF(timer, struct call, pause);

	idem_server_store_queue(call);
	idem_server_store_schedule_turn(call->core);
}

void
idem_server_store_queue_later(struct call *call, uint64_t after_ms)
{
	call->waiting = true;
	call->pause.fire = end_pause;
	idem_server_store_arm(call->core, &call->pause, after_ms);
}

void
idem_server_store_leave_queue(struct call *call)
{
	call->waiting = false;
	if (call->pause.armed)
		idem_server_store_disarm(call->core, &call->pause);
	else
		TAILQ_REMOVE(&call->core->waiting, call, in_queue);
}

struct call *
idem_server_store_dequeue(struct server_store *core)
{
	struct call *call = TAILQ_FIRST(&core->waiting);

	if (call != NULL)
		idem_server_store_leave_queue(call);
	return call;
}

static void
take_turn(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, turn);

	idem_server_store_postpone_calls(core);
	core->protocol->take_turn(core);
}

void
idem_server_store_schedule_turn(struct server_store *core)
{
	if (!TAILQ_EMPTY(&core->waiting) && !core->turn.armed)
		idem_server_store_arm(core, &core->turn, 0);
}

/* ---- the answer ---- */

int
idem_server_store_keep_payload(struct call *call, const void *data, size_t len)
{
	struct idem_io *io = call->io;

	if (!call->for_scan &&
	    !idem_rule_may_see_payload(&io->seen.fingerprint, &io->write.fingerprint, io->want_payload))
		return IDEM_OK;
	if (data == NULL)
		return IDEM_E_CORRUPT;
	if (len == 0)
		return IDEM_OK;
	call->payload = malloc(len);
	if (call->payload == NULL)
		return IDEM_E_NOMEM;
	memcpy(call->payload, data, len);
	io->seen.payload = (struct idem_bytes){call->payload, len};
	return IDEM_OK;
}

static void
forget_caller(struct call *call)
{
	TAILQ_REMOVE(&call->core->calls, call, by_age);
	if (call->waiting)
		idem_server_store_leave_queue(call);
	call->io = NULL;
	call->scan = NULL;
	free(call->payload);
	call->payload = NULL;
}

void
idem_server_store_answer(struct call *call, int status)
{
	struct idem_io *io = call->io;
	struct idem_scan *scan = call->scan;

	if (io != NULL) {
		idem_index_note_swap(call->core, io, status);
		io->status = status;
		if (status == IDEM_OK) {
			io->store_data = call->payload;
			call->payload = NULL;
		} else {
			io->store_data = NULL;
			io->applied = false;
			io->seen = (struct idem_cell){0};
		}
		forget_caller(call);
		io->done(io);
	} else if (scan != NULL) {
		scan->status = status;
		scan->store_data = NULL;
		forget_caller(call);
		scan->done(scan);
	}
}

void
idem_server_store_finish(struct call *call, int status)
{
	idem_server_store_answer(call, status);
	free(call);
}

/* ---- deadlines ---- */

/*
 * Returns the call with the earliest deadline.  Skips any page of a scan that was already sent, because the
 * connection's timer ends such a page.
 */
static struct call *
find_next_due(const struct server_store *core)
{
	struct call *call = TAILQ_FIRST(&core->calls);

	while (call != NULL && call->scan != NULL && !call->waiting)
		call = TAILQ_NEXT(call, by_age);
	return call;
}

static void
expire_calls(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, deadline);
	uint64_t now_ms = idem_server_store_read_clock_ms(core);
	struct call *call;

	idem_server_store_postpone_calls(core);
	while ((call = find_next_due(core)) != NULL && call->until_ms <= now_ms) {
		if (call->waiting)
			idem_server_store_finish(call, IDEM_E_UNAVAILABLE);
		else
			/* the sent write may still take effect */
			idem_server_store_answer(call, IDEM_E_INDOUBT);
	}
	now_ms = idem_server_store_read_clock_ms(core);
	if (call != NULL)
		idem_server_store_arm(core, timer, call->until_ms > now_ms ? call->until_ms - now_ms : 0);
}

/* ---- the start ---- */

static int
start_call(struct server_store *core, const struct call *asked, void **ret_call)
{
	const struct protocol *protocol = core->protocol;
	size_t size = asked->scan != NULL ? protocol->page_size : protocol->call_size;
	uint64_t now_ms = idem_server_store_read_clock_ms(core);
	struct call *call = malloc(size); /* glibc's calloc() skips the per-thread cache */
	int rc;

	if (call == NULL)
		return IDEM_E_NOMEM;
	idem_server_store_notice_thaw(core);
	*call = *asked;
	memset(call + 1, 0, size - sizeof *call);
	call->core = core;
	call->until_ms = now_ms + core->options.timeout_ms;
	if (call->scan != NULL ? call->scan->cursor[SCAN_MODE_AT] == SCAN_ALL : !call->for_scan)
		core->used_ms = now_ms;
	TAILQ_INSERT_TAIL(&core->calls, call, by_age);
	rc = call->scan != NULL ? protocol->start_page(call) : protocol->start(call);
	if (rc != IDEM_PENDING) {
		forget_caller(call);
		free(call);
		return rc;
	}
	if (protocol->has_deadlines && !core->deadline.armed)
		idem_server_store_arm(core, &core->deadline, core->options.timeout_ms);
	*ret_call = call;
	return IDEM_PENDING;
}

int
idem_server_store_start(struct server_store *core, struct idem_io *io, bool for_scan)
{
	memset(&io->seen, 0, sizeof io->seen);
	io->applied = false;
	io->store_data = NULL;
	if (io->write.payload.len > core->protocol->payload_max)
		return IDEM_E_FULL;
	return start_call(core, &(struct call){.io = io, .for_scan = for_scan}, &io->store_data);
}

int
idem_server_store_cas(struct idem_store *store, struct idem_io *io)
{
	int rc = idem_server_store_start((struct server_store *)store, io, false);

	if (rc == IDEM_PENDING) {
		idem_index_note_start((struct server_store *)store, io);
		return IDEM_PENDING;
	}
	idem_index_note_swap((struct server_store *)store, io, rc);
	io->status = rc;
	return IDEM_OK;
}

int
idem_server_store_scan(struct idem_store *store, struct idem_scan *scan)
{
	scan->end = false;
	scan->store_data = NULL;
	scan->status =
		start_call((struct server_store *)store, &(struct call){.scan = scan}, &scan->store_data);
	return scan->status == IDEM_PENDING ? IDEM_PENDING : IDEM_OK;
}

/* ---- cancelling ---- */

static void
cancel_call(struct server_store *core, struct call *call)
{
	bool was_waiting = call->waiting, is_page = call->scan != NULL;

	if (call->io != NULL)
		idem_index_note_swap(core, call->io, was_waiting ? IDEM_E_UNAVAILABLE : IDEM_E_INDOUBT);
	forget_caller(call);
	if (was_waiting)
		free(call);
	else if (is_page && core->protocol->page_cancelled != NULL)
		core->protocol->page_cancelled(call);
}

void
idem_server_store_cancel(struct idem_store *store, struct idem_io *io)
{
	cancel_call((struct server_store *)store, io->store_data);
	io->store_data = NULL;
}

void
idem_server_store_scan_cancel(struct idem_store *store, struct idem_scan *scan)
{
	cancel_call((struct server_store *)store, scan->store_data);
	scan->store_data = NULL;
}

/* ---- all calls ---- */

void
idem_server_store_calls_init(struct server_store *core)
{
	TAILQ_INIT(&core->calls);
	TAILQ_INIT(&core->waiting);
	core->turn.fire = take_turn;
	core->deadline.fire = expire_calls;
}

/*
 * Cancels the oldest call first.  A scan's page is older than the reads that it has started, and cancelling
 * the page cancels those too.
 */
void
idem_server_store_calls_close(struct server_store *core)
{
	/* The analyzer does not see that cancel_call() takes the call out of the list. */
	while (!TAILQ_EMPTY(&core->calls))
		cancel_call(core, TAILQ_FIRST(&core->calls)); /* NOLINT(clang-analyzer-unix.Malloc) */
	idem_server_store_disarm(core, &core->turn);
	idem_server_store_disarm(core, &core->deadline);
}
