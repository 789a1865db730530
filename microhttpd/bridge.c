/*
 * Makes an HTTP connection wait while the driver (src/host/driver.h) handles its request, and wakes the
 * connection when the driver replies.
 */
#include "adapter.h"

#include "../src/base/container.h"

/* Wakes the waiting request.  Once woken, the request may be freed, and the adapter too. */
void
idem_mhd_wake(struct idem_exchange *exchange)
{
	struct request *request = CONTAINER_OF(exchange, struct request, bridge.exchange);
	void (*wake)(void *) = request->mhd->settings.wake;
	void *wake_cls = request->mhd->settings.wake_cls;

	if (!request->suspends) {
		idem_bridge_wake(exchange);
		return;
	}
	MHD_resume_connection(request->connection);
	if (wake != NULL)
		wake(wake_cls);
}

/* Copies the id, attempt and claim for the handler, whose thread must not use exchange.guard. */
static void
describe_execution(struct request *request)
{
	const struct idem_guard *guard = request->bridge.exchange.guard;
	struct idem_mhd_reply *reply = &request->reply;

	idem_id_text(idem_guard_found_id(guard), reply->id);
	reply->attempt = request->bridge.step == IDEM_REPLY_EXECUTE ? idem_guard_attempt(guard) : 0;
	reply->claim_status = idem_guard_claimed(guard, &reply->claim);
}

void
idem_mhd_take_reply(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct request *request = CONTAINER_OF(exchange, struct request, bridge.exchange);

	idem_bridge_take_reply(&request->bridge, reply, idem_mhd_make_response);
	if (reply->type == IDEM_REPLY_ASK || reply->type == IDEM_REPLY_EXECUTE) {
		describe_execution(request);
		idem_mhd_wake(exchange);
	}
}

void
idem_mhd_respond(struct request *request, enum idem_judgement outcome)
{
	const struct idem_mhd_reply *reply = &request->reply;

	if (request->was_called && has_answered_directly(request))
		idem_service_report(
			&request->mhd->service,
			"Cannot record a response of MHD_queue_response(), so its key is in doubt: "
			"answer with idem_mhd_queue(), or turn that route off with idem_mhd_route().");
	request->bridge.command = IDEM_COMMAND_RESPOND;
	request->bridge.recording =
		(struct idem_recording){.status = reply->status,
	                                .is_whole = true,
	                                .has_valid_fields = true,
	                                .took_claim = request->took_claim,
	                                .outcome = outcome,
	                                .fields = {reply->fields, reply->count},
	                                .body = {reply->len > 0 ? reply->body : "", reply->len}};
}

bool
idem_mhd_owes_command(const struct request *request)
{
	return request->bridge.step == IDEM_REPLY_ASK || request->bridge.step == IDEM_REPLY_EXECUTE;
}

bool
idem_mhd_call_driver(struct request *request)
{
	if (!request->suspends) {
		idem_bridge_call(&request->bridge);
		return true;
	}
	MHD_suspend_connection(request->connection);
	idem_bridge_post(&request->bridge);
	return false;
}
