/*
 * Prepares a request for the driver (../host/driver.h) on the server's thread.  It may instead refuse the
 * request, or let it pass unguarded.
 */
#include "bridge.h"

#include <stdio.h>
#include <stdlib.h>

#include "../formats/gzip.h"
#include "../host/contract.h"

/* ---- the head ---- */

void
idem_bridge_set_route(struct idem_bridge *bridge, struct route *route, const char *method)
{
	bridge->exchange.route = &route->base;
	bridge->shares_keys = route->shares_keys;
	/* Most clients send no key with a PUT or a DELETE, so that is no sign of a mistake. */
	bridge->is_usually_keyless = !route->base.rules.is_for_events &&
	                             idem_route_find_method(&bridge->service->route, idem_bytes_of(method)) ==
	                                     IDEM_METHOD_OPTIONAL;
}

bool
idem_bridge_read_key(struct idem_bridge *bridge)
{
	/* With a contract, read the key later, because it can be in the body. */
	if (bridge->exchange.route->terms != NULL) {
		idem_exchange_find_outer(&bridge->exchange);
		return true;
	}
	if (idem_exchange_read_key(&bridge->exchange))
		return true;
	bridge->lacks_key = bridge->step == IDEM_REPLY_PASS;
	return false;
}

bool
idem_bridge_find_scope(struct idem_bridge *bridge)
{
	struct idem_head *head = &bridge->exchange.head;

	if (bridge->shares_keys)
		head->scope.bytes = idem_bytes_of("shared"); /* as a gateway does, so both can share keys */
	else
		head->scope.bytes = find_field(head->fields, "Authorization");
	return !bridge->shares_keys && !bridge->exchange.route->rules.is_for_events;
}

/* ---- the body ---- */

uint64_t
idem_bridge_announced_length(const struct idem_bridge *bridge)
{
	const char *length = find_field(bridge->exchange.head.fields, "Content-Length").data;

	return length != NULL ? strtoull(length, NULL, 10) : 0;
}

bool
idem_bridge_end_body(struct idem_bridge *bridge, struct idem_bytes body, struct idem_bytes peer)
{
	struct idem_exchange *exchange = &bridge->exchange;
	struct idem_contract_request sent = {.body = body.len > 0 ? body : idem_bytes_of(""), .peer = peer};
	char *unpacked = NULL;
	bool is_prepared;

	if (exchange->route->terms == NULL)
		return idem_exchange_end_body(exchange, body);
	/* A body that cannot be unpacked is used unchanged. */
	if (find_field(exchange->head.fields, "Content-Encoding").len > 0 &&
	    idem_gunzip(sent.body, IDEM_ROUTE_JSON_MAX, &unpacked, &sent.unpacked.len) == IDEM_E_NOMEM)
		return false;
	sent.unpacked.data = unpacked;
	is_prepared = idem_exchange_prepare_by_contract(exchange, &sent);
	free(unpacked);
	bridge->lacks_key = bridge->step == IDEM_REPLY_PASS && !exchange->has_outer;
	return is_prepared;
}

/* ---- refusals ---- */

/* Refuses with a problem document of the type "about:blank": RFC 9457, section 4.2.1. */
static void
refuse_without_code(struct idem_bridge *bridge, unsigned status, const char *title, const char *detail)
{
	char json[256];

	(void)snprintf(json, sizeof json,
	               "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%u,\"detail\":\"%s\"}", title,
	               status, detail);
	idem_exchange_refuse_with(&bridge->exchange, status, idem_bytes_of(json));
}

void
idem_bridge_refuse_length(struct idem_bridge *bridge)
{
	char detail[96];

	(void)snprintf(detail, sizeof detail, "The request's body is longer than %zu bytes.",
	               (size_t)bridge->exchange.route->settings.max_body);
	refuse_without_code(bridge, 413, "Content Too Large", detail);
}

void
idem_bridge_refuse_setup(struct idem_bridge *bridge)
{
	refuse_without_code(bridge, 500, "Internal Server Error",
	                    "The service is not configured for idempotency keys. Nothing was executed.");
}

bool
idem_bridge_check_process(struct idem_bridge *bridge)
{
	if (idem_handle_is_ours(bridge->service->idem))
		return true;
	idem_service_report(
		bridge->service,
		"Cannot use a store that another process has opened: call idem_open() after fork().");
	if (bridge->exchange.route->settings.passes_store_errors)
		bridge->step = IDEM_REPLY_PASS;
	else
		idem_exchange_refuse(&bridge->exchange, IDEM_PROBLEM_STORE_UNAVAILABLE, NULL);
	return false;
}

/* ---- requests that pass ---- */

void
idem_bridge_note_keyless(struct idem_bridge *bridge, unsigned status)
{
	if (bridge->lacks_key && !bridge->is_usually_keyless)
		idem_exchange_note_keyless(&bridge->exchange, status);
}

/* If the client is another Idem, the reply passes on the outcome that the handler has stated. */
void
idem_bridge_release(struct idem_bridge *bridge, unsigned status, struct idem_fields fields,
                    idem_bridge_respond *respond)
{
	struct idem_reply reply = {.type = IDEM_REPLY_RELEASE, .status = status};
	enum idem_judgement said = IDEM_JUDGED_NONE;
	struct idem_field field;

	idem_bridge_note_keyless(bridge, status);
	for (size_t i = 0; i < fields.count; i++)
		if (IS_NAMED(fields.all[i].name, IDEM_OUTCOME_FIELD))
			said = idem_judgement_join(said, idem_judgement_parse(fields.all[i].value));
	if (said != IDEM_JUDGED_NONE && bridge->exchange.has_outer) {
		field = (struct idem_field){idem_bytes_of(IDEM_OUTCOME_FIELD),
		                            idem_bytes_of(idem_judgement_name(said))};
		reply.fields = (struct idem_fields){&field, 1};
	}
	respond(bridge, &reply);
}
