/*
 * Guards a request of idem/web.h by using the driver (../host/driver.h).  The server's thread waits for each
 * of the driver's replies.
 */
#include "web.h"

#include <stdlib.h>

#include "../base/container.h"
#include "../formats/percent.h"

enum call_stage {
	CALL_NEW,
	CALL_RUNNING, /* the handler has the request */
	CALL_ANSWERED,
};

struct idem_web_call {
	struct idem_web *web;
	struct idem_bridge bridge;
	enum call_stage stage;
	bool is_refused; /* because of its key */
	char id[IDEM_ID_TEXT_LEN];

	/* From malloc(3), or NULL. */
	void *head;
	char *user;
	struct idem_web_answer *answer;
};

static const struct idem_web_answer failure = {.status = 500, .body = {"", 0}};

/* ---- answers ---- */

static void
keep_answer(struct idem_bridge *bridge, const struct idem_reply *reply)
{
	struct idem_web_call *call = CONTAINER_OF(bridge, struct idem_web_call, bridge);

	free(call->answer);
	call->answer = idem_web_copy_answer(reply, &bridge->recording);
}

void
idem_web_take_reply(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct idem_web_call *call = CONTAINER_OF(exchange, struct idem_web_call, bridge.exchange);

	idem_bridge_take_reply(&call->bridge, reply, keep_answer);
	if (reply->type == IDEM_REPLY_EXECUTE) {
		idem_id_text(idem_guard_found_id(exchange->guard), call->id);
		idem_bridge_wake(exchange);
	}
}

static const struct idem_web_answer *
give_answer(struct idem_web_call *call)
{
	/*
	 * If call->answer is NULL, memory has usually run out.  The exception is IDEM_REPLY_FAIL after the
	 * handler has run.  That reply can mean that there is no response to send and no doubt to report, as
	 * on a route with the setting "repeatable".
	 */
	const bool has_failed = call->stage == CALL_RUNNING && call->bridge.step == IDEM_REPLY_FAIL;

	call->stage = CALL_ANSWERED;
	idem_bridge_log_warnings(&call->bridge);
	if (call->answer != NULL)
		return call->answer;
	if (!has_failed)
		idem_service_report_seldom(&call->web->service, &call->web->no_memory_ms,
		                           "Cannot answer a request: out of memory.");
	return &failure;
}

static const struct idem_web_answer *
refuse_order(struct idem_web *web)
{
	idem_service_report_seldom(
		&web->service, &web->wrong_order_ms,
		"Cannot answer a request: call idem_web_begin() once, and only if it returns "
		"NULL, call idem_web_finish() once in the same process.");
	return &failure;
}

/* ---- the head ---- */

/* Finds the request's route, or notes that it is missing.  False: out of memory. */
static bool
find_route(struct idem_web *web, const char *method, const char *target, struct idem_fields fields,
           struct route **ret_route)
{
	const size_t len = strcspn(target, "?");
	char *path = malloc(len + 1);
	const struct idem_service_query query = {.method = method, .path = path, .target = target};
	bool has_worked;

	if (path == NULL)
		return false;
	path[idem_percent_copy(target, len, 0, path)] = '\0';
	has_worked = idem_service_match(&web->service, &query, ret_route);
	if (has_worked && *ret_route == NULL)
		idem_web_note_unrouted(web, method, path, fields);
	free(path);
	return has_worked;
}

/* NULL: out of memory. */
static struct idem_web_call *
make_call(struct idem_web *web, const char *method, const char *target, struct idem_fields fields)
{
	struct idem_web_call *call = calloc(1, sizeof *call);

	if (call == NULL)
		return NULL;
	call->web = web;
	call->head = idem_web_copy_head(method, target, fields, &call->bridge.exchange.head);
	if (call->head != NULL && idem_bridge_init(&call->bridge, &web->service))
		return call;
	free(call->head);
	free(call);
	return NULL;
}

int
idem_web_call_new(struct idem_web *web, const char *method, const char *target,
                  const struct idem_field *fields, size_t field_count, struct idem_web_call **ret_call)
{
	struct idem_web_call *call;
	struct route *route;

	if (!web->service.guards_only_routes) {
		idem_service_report_seldom(
			&web->service, &web->no_routes_ms,
			"Nothing is guarded: give idem_web_route() a line such as \"POST /charges\".");
		return IDEM_E_INVALID;
	}
	if (!find_route(web, method, target, (struct idem_fields){fields, field_count}, &route))
		return IDEM_E_NOMEM;
	if (route == NULL || route->is_off) {
		*ret_call = NULL;
		return IDEM_OK;
	}
	call = make_call(web, method, target, (struct idem_fields){fields, field_count});
	if (call == NULL)
		return IDEM_E_NOMEM;
	idem_bridge_set_route(&call->bridge, route, method);
	call->is_refused = !idem_bridge_read_key(&call->bridge);
	if (call->bridge.lacks_key) {
		/*
		 * The warning about missing keys needs a status, but Idem never sees this request's response.
		 * Assume 200, because the request has passed the program's login check.
		 */
		idem_bridge_note_keyless(&call->bridge, 200);
		idem_web_call_free(call);
		call = NULL;
	}
	*ret_call = call;
	return IDEM_OK;
}

/* ---- the body and the claim ---- */

size_t
idem_web_max_body(const struct idem_web_call *call)
{
	return (size_t)call->bridge.exchange.route->settings.max_body;
}

/*
 * Tells whether the server has passed the whole body.  Some servers parse an upload and drop its bytes.  A
 * compressed body may differ from Content-Length, because some servers unpack it.
 */
static bool
is_whole(const struct idem_bridge *bridge, struct idem_bytes body)
{
	const struct idem_fields fields = bridge->exchange.head.fields;

	if (find_field(fields, "Content-Length").data == NULL)
		return body.len > 0 || !idem_ascii_contains(find_field(fields, "Content-Type"), "boundary=");
	return body.len >= idem_bridge_announced_length(bridge) ||
	       (body.len > 0 && find_field(fields, "Content-Encoding").len > 0);
}

/* Returns false if the request is refused: its body is too long or incomplete, or its key was rejected. */
static bool
admit(struct idem_web_call *call, struct idem_bytes body)
{
	const size_t max_body = idem_web_max_body(call);

	if (body.len > max_body || idem_bridge_announced_length(&call->bridge) > max_body) {
		idem_bridge_refuse_length(&call->bridge);
		return false;
	}
	if (call->is_refused)
		return false;
	if (is_whole(&call->bridge, body))
		return true;
	idem_service_report_seldom(&call->web->service, &call->web->partial_body_ms,
	                           "Cannot guard a request with only a part of its body: pass the whole body "
	                           "to idem_web_begin().");
	idem_bridge_refuse_setup(&call->bridge);
	return false;
}

/* False: the exchange has had its last reply, or there is no memory. */
static bool
prepare(struct idem_web_call *call, const char *user, struct idem_bytes body)
{
	struct idem_exchange *exchange = &call->bridge.exchange;

	if (idem_bridge_find_scope(&call->bridge) && user != NULL) {
		call->user = strdup(user);
		if (call->user == NULL)
			return false;
		exchange->head.scope = (struct idem_scope){.bytes = idem_bytes_of(call->user),
		                                           .trust = IDEM_TRUSTS_VERIFIED};
	}
	if (exchange->route->terms == NULL &&
	    !(idem_exchange_identify(exchange) && idem_exchange_add_body(exchange, body)))
		return false;
	return idem_bridge_end_body(&call->bridge, body, (struct idem_bytes){});
}

/* Replaces an empty body with "", because data == NULL would mean that the body was not kept. */
static struct idem_bytes
or_empty(struct idem_bytes body)
{
	return body.len > 0 ? body : idem_bytes_of("");
}

const struct idem_web_answer *
idem_web_begin(struct idem_web_call *call, const char *user, struct idem_bytes body)
{
	struct idem_bridge *bridge = &call->bridge;

	if (call->stage != CALL_NEW)
		return refuse_order(call->web);
	if (admit(call, body) && prepare(call, user, or_empty(body)) && idem_bridge_check_process(bridge))
		idem_bridge_call(bridge);
	if (bridge->step != IDEM_REPLY_EXECUTE && bridge->step != IDEM_REPLY_PASS)
		return give_answer(call);
	call->stage = CALL_RUNNING;
	return NULL;
}

const char *
idem_web_id(const struct idem_web_call *call)
{
	return call->id;
}

/* ---- the response ---- */

/* Tells whether the call was inherited through fork(), while the parent process holds its claim. */
static bool
is_inherited(const struct idem_web_call *call)
{
	return call->bridge.step == IDEM_REPLY_EXECUTE && !idem_handle_is_ours(call->web->service.idem);
}

static void
settle(struct idem_web_call *call)
{
	call->bridge.command = IDEM_COMMAND_RESPOND;
	idem_bridge_call(&call->bridge);
}

/* Tells whether all fields are valid, and logs a message if one is not. */
static bool
check_fields(struct idem_web *web, const struct idem_field *fields, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		if (!idem_http_is_valid_field(fields[i])) {
			idem_service_report_seldom(&web->service, &web->invalid_field_ms,
			                           "idem_web_finish() has left a header out: its name must "
			                           "be a token, and its value "
			                           "must have no control character.");
			return false;
		}
	}
	return true;
}

const struct idem_web_answer *
idem_web_finish(struct idem_web_call *call, unsigned status, const struct idem_field *fields,
                size_t field_count, struct idem_bytes body)
{
	struct idem_bridge *bridge = &call->bridge;

	if (call->stage != CALL_RUNNING || is_inherited(call))
		return refuse_order(call->web);
	if (status >= 200 && status <= 999)
		bridge->recording = (struct idem_recording){
			.status = status,
			.is_whole = true,
			.has_valid_fields = check_fields(call->web, fields, field_count),
			.fields = {fields, field_count},
			.body = or_empty(body)};
	if (bridge->step == IDEM_REPLY_EXECUTE)
		settle(call);
	else
		idem_bridge_release(bridge, bridge->recording.status != 0 ? status : failure.status,
		                    bridge->recording.fields, keep_answer);
	return give_answer(call);
}

void
idem_web_call_free(struct idem_web_call *call)
{
	if (call == NULL || is_inherited(call))
		return;
	if (call->bridge.step == IDEM_REPLY_EXECUTE)
		settle(call);
	idem_bridge_clear(&call->bridge);
	free(call->answer);
	free(call->user);
	free(call->head);
	free(call);
}
