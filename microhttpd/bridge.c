/* Carries commands to the driver's thread, and its replies back to the connection's. */
#include "adapter.h"

#include <errno.h>
#include <stdio.h>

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

static void
log_warning(const struct request *request, const struct idem_reply *reply)
{
	char sentence[sizeof(struct idem_wording) + 128];

	if (reply->is_repeat)
		return;
	(void)snprintf(sentence, sizeof sentence, "%.*s [%s]", (int)reply->body.len,
	               (const char *)reply->body.data, reply->code);
	idem_mhd_trouble(request->mhd, sentence);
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

	idem_id_text(&request->exchange.request.id, reply->id);
	reply->attempt = request->step == IDEM_REPLY_EXECUTE ? idem_guard_attempt(guard) : 0;
	reply->claim_status = idem_guard_claimed(guard, &reply->claim);
}

/* The adapter has neither timeouts nor streams, so it gets no LATE or CLOSE. */
void
idem_mhd_take_reply(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct request *request = CONTAINER_OF(exchange, struct request, exchange);

	if (reply->type == IDEM_REPLY_WARN) {
		log_warning(request, reply);
		return;
	}
	request->step = reply->type;
	if (reply->type == IDEM_REPLY_RELEASE || reply->type == IDEM_REPLY_REPLACE) {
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
