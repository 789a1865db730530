/* Carries commands to the driver's thread, and its replies back to the connection's. */
#include "adapter.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "../src/base/container.h"

/* Without a level, a program may have given stderr's descriptor to something else. */
void
idem_mhd_trouble(const struct idem_mhd *mhd, const char *sentence)
{
	if (mhd->settings.report != NULL)
		mhd->settings.report(mhd->settings.report_cls, sentence);
	else if (mhd->route.settings.level != IDEM_LEVEL_OFF)
		(void)fprintf(stderr, "idem: %s\n", sentence);
}

/* report() may block, and on the handle's thread that would stop the renewal of leases. */
static void
queue_warning(struct request *request, const struct idem_reply *reply)
{
	char sentence[IDEM_MESSAGE_SIZE + 64], *all;
	size_t size;

	if (reply->is_repeat)
		return;
	(void)snprintf(sentence, sizeof sentence, "%.*s [%s]", (int)reply->body.len,
	               (const char *)reply->body.data, reply->code);
	size = strlen(sentence) + 1;
	(void)pthread_mutex_lock(&request->mhd->lock);
	all = realloc(request->warnings, request->warnings_len + size);
	if (all != NULL) {
		memcpy(all + request->warnings_len, sentence, size);
		request->warnings = all;
		request->warnings_len += size;
	}
	(void)pthread_mutex_unlock(&request->mhd->lock);
}

void
idem_mhd_log_warnings(struct request *request)
{
	char *all;
	size_t len;

	(void)pthread_mutex_lock(&request->mhd->lock);
	all = request->warnings;
	len = request->warnings_len;
	request->warnings = NULL;
	request->warnings_len = 0;
	(void)pthread_mutex_unlock(&request->mhd->lock);
	for (size_t at = 0; at < len; at += strlen(all + at) + 1)
		idem_mhd_trouble(request->mhd, all + at);
	free(all);
}

/* Afterwards the request may be gone, and the adapter too. */
void
idem_mhd_wake(struct idem_exchange *exchange)
{
	struct request *request = CONTAINER_OF(exchange, struct request, exchange);
	void (*wake)(void *) = request->mhd->settings.wake;
	void *wake_cls = request->mhd->settings.wake_cls;

	if (!request->suspends) {
		(void)sem_post(&request->replied);
		return;
	}
	MHD_resume_connection(request->connection);
	if (wake != NULL)
		wake(wake_cls);
}

/* The handler's thread must not use the guard, so it gets copies. */
static void
describe_execution(struct request *request)
{
	const struct idem_guard *guard = request->exchange.guard;
	struct idem_mhd_reply *reply = &request->reply;

	idem_id_text(idem_guard_found_id(guard), reply->id);
	reply->attempt = request->step == IDEM_REPLY_EXECUTE ? idem_guard_attempt(guard) : 0;
	reply->claim_status = idem_guard_claimed(guard, &reply->claim);
}

/* The adapter has neither timeouts nor streams, so it gets no LATE or CLOSE. */
void
idem_mhd_take_reply(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct request *request = CONTAINER_OF(exchange, struct request, exchange);

	if (reply->type == IDEM_REPLY_WARN) {
		queue_warning(request, reply);
		return;
	}
	request->step = reply->type;
	if (reply->coding.len > 0) {
		if (!idem_mhd_make_decoded_response(request, reply))
			idem_exchange_warn(exchange, IDEM_WARN_NOT_DECODED, NULL);
	} else if (reply->type == IDEM_REPLY_RELEASE || reply->type == IDEM_REPLY_REPLACE) {
		idem_mhd_make_response(request, reply);
	} else if (reply->type == IDEM_REPLY_ASK || reply->type == IDEM_REPLY_EXECUTE) {
		describe_execution(request);
		idem_mhd_wake(exchange);
	}
}

static void
run_command(struct job *job)
{
	struct request *request = CONTAINER_OF(job, struct request, job);

	if (request->exchange.stage == IDEM_STAGE_PREPARING)
		idem_exchange_begin(&request->exchange);
	else
		idem_exchange_obey(&request->exchange, request->command, &request->recording);
}

void
idem_mhd_call_driver(struct request *request)
{
	int cancelable;

	request->job.run = run_command;
	if (request->suspends) {
		MHD_suspend_connection(request->connection);
		idem_handle_post(request->mhd->idem, &request->job);
		return;
	}
	/* A cancelled thread would leave the driver with a request that is gone. */
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_handle_post(request->mhd->idem, &request->job);
	while (sem_wait(&request->replied) != 0 && errno == EINTR)
		continue;
	(void)pthread_setcancelstate(cancelable, NULL);
}
