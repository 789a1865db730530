/*
 * Collects an exchange's clues, such as its request id and its caller.  Operators see them if the exchange
 * ends in doubt.
 */
#include "../engine/clues.h"

#include "exchange.h"

/* The value is empty if the field is absent or repeated. */
static struct idem_bytes
find_single_field(struct idem_fields fields, const char *name)
{
	size_t count = 0;

	for (size_t i = 0; i < fields.count; i++)
		count += is_same_name(fields.all[i].name, idem_bytes_of(name));
	return count == 1 ? find_field(fields, name) : (struct idem_bytes){0};
}

static bool
reveals_credential(const struct idem_head *head)
{
	for (size_t i = 0; i < head->fields.count; i++)
		if (idem_http_reveals_field(head->scope.bytes, head->fields.all[i]))
			return true;
	return idem_http_reveals_target(head->scope.bytes, head->line);
}

struct idem_clues
idem_exchange_find_clues(const struct idem_exchange *exchange)
{
	const struct idem_settings *settings = &exchange->route->settings;
	const struct idem_head *head = &exchange->head;
	const struct idem_bytes parsed_key = {exchange->key.text, exchange->key.len};
	struct idem_clues clues = {0};

	if (settings->keeps_request_ids) {
		clues.key = settings->computes_key || exchange->contract != NULL ? head->key : parsed_key;
		clues.request_id = idem_http_read_request_id(find_single_field(head->fields, "X-Request-Id"));
		clues.trace_id = idem_http_read_trace_id(find_single_field(head->fields, "traceparent"));
	}
	if (settings->keeps_caller && exchange->caller.is_verified && !reveals_credential(head))
		clues.caller = head->scope.bytes;
	return clues;
}
