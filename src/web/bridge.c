/*
 * Carries commands from a request's thread to the thread of the driver (../host/driver.h), and carries the
 * replies back.
 */
#include "bridge.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "../base/container.h"
#include "../formats/gzip.h"

/* ---- commands ---- */

static void
obey(struct idem_bridge *bridge)
{
	const struct idem_route *route = bridge->exchange.route;
	struct idem_recording recording = bridge->recording;
	size_t kept_max = route->settings.max_response;
	/* A body that is too large to keep is still judged. */
	size_t max = kept_max > IDEM_ROUTE_JSON_MAX ? kept_max : IDEM_ROUTE_JSON_MAX;
	char *text = nullptr;

	if (bridge->command == IDEM_COMMAND_RESPOND && idem_route_judges_bodies(route) &&
	    find_field(recording.fields, "Content-Encoding").len > 0 &&
	    idem_gunzip(recording.body, max, &text, &recording.unpacked.len) == IDEM_OK)
		recording.unpacked.data = text;
	idem_exchange_obey(&bridge->exchange, bridge->command, &recording);
	free(text);
}

static void
run_command(struct job *job)
{
	struct idem_bridge *bridge = CONTAINER_OF(job, struct idem_bridge, job);

	if (bridge->exchange.stage == IDEM_STAGE_PREPARING)
		idem_exchange_begin(&bridge->exchange);
	else
		obey(bridge);
}

bool
idem_bridge_init(struct idem_bridge *bridge, struct idem_service *service)
{
	bridge->service = service;
	bridge->exchange.route = &service->route;
	bridge->exchange.memo = &service->memo;
	bridge->job.run = run_command;
	return sem_init(&bridge->replied, 0, 0) == 0;
}

void
idem_bridge_clear(struct idem_bridge *bridge)
{
	idem_exchange_clear(&bridge->exchange);
	idem_bridge_log_warnings(bridge);
	(void)sem_destroy(&bridge->replied);
}

void
idem_bridge_post(struct idem_bridge *bridge)
{
	idem_handle_post(bridge->service->idem, &bridge->job);
}

void
idem_bridge_call(struct idem_bridge *bridge)
{
	int cancelable;

	/*
	 * Disable thread cancellation.  If this thread were cancelled, the thread that handles the command
	 * would use a request that no longer exists.
	 */
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_bridge_post(bridge);
	while (sem_wait(&bridge->replied) != 0 && errno == EINTR)
		continue;
	(void)pthread_setcancelstate(cancelable, NULL);
}

void
idem_bridge_wake(struct idem_exchange *exchange)
{
	(void)sem_post(&CONTAINER_OF(exchange, struct idem_bridge, exchange)->replied);
}

/* ---- replies ---- */

/*
 * Keeps a warning to be logged later.  report() may block, and on the driver's thread that would stop the
 * renewal of leases.
 */
static void
hold_warning(struct idem_bridge *bridge, const struct idem_reply *reply)
{
	char sentence[IDEM_MESSAGE_SIZE + 64], *all;
	size_t size;

	if (reply->is_repeat)
		return;
	(void)snprintf(sentence, sizeof sentence, "%.*s [%s]", (int)reply->body.len,
	               (const char *)reply->body.data, reply->code);
	size = strlen(sentence) + 1;
	all = realloc(bridge->warnings, bridge->warnings_len + size);
	if (all == NULL)
		return;
	memcpy(all + bridge->warnings_len, sentence, size);
	bridge->warnings = all;
	bridge->warnings_len += size;
}

/* Names the setting behind scope-missing, unless the program has chosen that refusal itself. */
static void
advise_on_anonymous(struct idem_bridge *bridge)
{
	struct idem_service *service = bridge->service;

	if (bridge->lacks_caller && service->given.refuses_anonymous == IDEM_UNSET)
		idem_service_report_seldom(service, &service->no_caller_ms,
		                           "A request without a caller got scope-missing. If all such "
		                           "requests should share their "
		                           "keys, set \"anonymous\" to \"share\", which unlike a new scope "
		                           "also finds their stored "
		                           "responses.");
	bridge->lacks_caller = false;
}

void
idem_bridge_log_warnings(struct idem_bridge *bridge)
{
	advise_on_anonymous(bridge);
	for (size_t at = 0; at < bridge->warnings_len; at += strlen(bridge->warnings + at) + 1)
		idem_service_report(bridge->service, bridge->warnings + at);
	free(bridge->warnings);
	bridge->warnings = NULL;
	bridge->warnings_len = 0;
}

/*
 * Decompresses the body, and calls respond().  A body that is not gzip or deflate, or is too long, is passed
 * on unchanged.
 */
static void
respond_decoded(struct idem_bridge *bridge, struct idem_reply reply, idem_bridge_respond *respond)
{
	char *text = NULL;

	if (idem_gunzip(reply.body, IDEM_HTTP_DECODED_MAX, &text, &reply.body.len) == IDEM_OK) {
		reply.body.data = text;
		reply.coding = (struct idem_bytes){0};
		if (reply.last_event.len > 0)
			(void)idem_bytes_take(&reply.body,
			                      idem_http_skip_events(reply.body, reply.last_event));
	} else {
		idem_exchange_warn(&bridge->exchange, IDEM_WARN_NOT_DECODED, NULL);
	}
	respond(bridge, &reply);
	free(text);
}

/*
 * This function need not handle IDEM_REPLY_LATE or IDEM_REPLY_CLOSE, because a service in C has neither
 * timeouts nor streams.
 */
void
idem_bridge_take_reply(struct idem_bridge *bridge, const struct idem_reply *reply,
                       idem_bridge_respond *respond)
{
	const struct idem_evidence *evidence = &bridge->exchange.evidence;

	if (reply->type == IDEM_REPLY_WARN) {
		hold_warning(bridge, reply);
		return;
	}
	bridge->step = reply->type;
	bridge->lacks_caller = reply->code != NULL &&
	                       strcmp(reply->code, idem_problem_name(IDEM_PROBLEM_SCOPE_MISSING)) == 0;
	if (reply->coding.len > 0)
		respond_decoded(bridge, *reply, respond);
	else if (reply->type == IDEM_REPLY_RELEASE || reply->type == IDEM_REPLY_REPLACE)
		respond(bridge, reply);
	/* The driver has withheld a 4xx, which would tell the client that nothing was done. */
	else if (reply->type == IDEM_REPLY_FAIL && evidence->sent && evidence->status / 100 == 4)
		respond(bridge, &(struct idem_reply){.type = IDEM_REPLY_REPLACE,
		                                     .status = 502,
		                                     .body = idem_bytes_of("")});
}
