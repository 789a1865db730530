/* Reads a response, and encodes it as a record, both with and without its body. */
#include <stdlib.h>

#include <idem/encryption.h>

#include "../engine/guard_commit.h"
#include "contract_state.h"
#include "exchange.h"
#include "terms.h"

static struct idem_encoded
encode(struct idem_exchange *exchange, struct idem_response *response)
{
	size_t head_len;
	char *bytes;

	if (!idem_http_fit_record(response, &head_len))
		idem_exchange_warn(exchange, IDEM_WARN_RECORD_LIMITS, NULL);
	bytes = head_len > 0 ? malloc(head_len + response->body.len) : NULL;
	if (bytes == NULL)
		return (struct idem_encoded){0};
	idem_response_encode_head(response, bytes);
	if (response->body.len > 0)
		memcpy(bytes + head_len, response->body.data, response->body.len);
	return (struct idem_encoded){bytes, head_len + response->body.len};
}

static bool
is_recorded(const struct idem_exchange *exchange, struct idem_field field)
{
	const struct idem_http_rules *rules = &exchange->route->rules;

	if (exchange->stage == IDEM_STAGE_ASKING && idem_route_asks_like_gateway(exchange->route) &&
	    IS_NAMED(field.name, IDEM_STATUS_FIELD))
		return false;
	return !idem_http_is_hidden(rules, field.name) && !idem_http_hides_session(rules, field) &&
	       !idem_response_field_left_out(field.name);
}

static bool
may_keep(const struct idem_exchange *exchange, size_t len)
{
	const struct idem_route *route = exchange->route;
	const struct store_uri *uri = route->driver->uri;
	struct store_usage usage;

	if (len <= route->settings.max_response)
		return true;
	if (!idem_exchange_is_keyless(exchange) || len > route->rules.max_keyless_response)
		return false;
	return uri->kind->usage(uri, idem_store_unwrap(route->driver->env->store), &usage) != IDEM_OK ||
	       idem_http_has_room_for_export(len, usage.used_bytes, usage.limit_bytes);
}

/* Copies those of a recording's fields or trailers that belong in its record, and returns their number. */
static size_t
copy_recorded(const struct idem_exchange *exchange, const struct idem_recording *recording,
              struct idem_fields given, struct idem_field *ret_fields)
{
	size_t count = 0;

	for (size_t i = 0; i < given.count; i++)
		if (is_recorded(exchange, given.all[i]) &&
		    (recording->has_valid_fields || idem_http_is_valid_field(given.all[i])))
			ret_fields[count++] = given.all[i];
	return count;
}

/*
 * Gives the guard the record that replaces a committed one.  max_response does not apply to it, because it
 * does not apply to the committed record either.
 */
static void
keep_final(struct idem_exchange *exchange, struct idem_response response)
{
	struct idem_encoded record;

	response.body_kept = response.body.data != NULL;
	record = encode(exchange, &response);
	if (record.bytes == NULL) {
		response.body_kept = false;
		record = encode(exchange, &response);
	}
	idem_guard_keep_final(exchange->guard, record.bytes, record.len);
}

static void
make_records(struct idem_exchange *exchange, const struct idem_recording *recording)
{
	size_t count = recording->fields.count + recording->trailers.count;
	struct idem_field *fields = malloc((count + 1) * sizeof *fields), *trailers;
	bool keeps_body = recording->body.data != NULL && may_keep(exchange, recording->body.len);
	struct idem_response response = {.status = recording->status,
	                                 .reason = recording->reason,
	                                 .label = exchange->request.label,
	                                 .fields = fields,
	                                 .body_kept = keeps_body,
	                                 .body = recording->body};

	if (fields == NULL)
		return;
	response.field_count = copy_recorded(exchange, recording, recording->fields, fields);
	response.trailers = trailers = fields + response.field_count;
	response.trailer_count = copy_recorded(exchange, recording, recording->trailers, trailers);
	if (exchange->stage == IDEM_STAGE_EXECUTING && recording->is_whole &&
	    idem_guard_expects_commit(exchange->guard))
		keep_final(exchange, response);
	if (keeps_body)
		exchange->with_body = encode(exchange, &response);
	response.body_kept = false;
	/*
	 * If memory is too short for the body of an answer of ask(), make no record at all.  ask() can be
	 * called again later.
	 */
	if (!keeps_body || exchange->with_body.bytes != NULL || exchange->stage != IDEM_STAGE_ASKING)
		exchange->without_body = encode(exchange, &response);
	free(fields);
}

/* A body with several codings counts as unreadable, because a host unpacks it only once. */
static enum idem_coding
find_coding(struct idem_fields fields)
{
	size_t lines = 0;

	for (size_t i = 0; i < fields.count; i++)
		lines += IS_NAMED(fields.all[i].name, "Content-Encoding");
	return lines > 1 ? IDEM_CODING_OTHER : idem_content_coding(find_field(fields, "Content-Encoding"));
}

/* Applies a contract's rules for bodies.  A body that is too large to keep may still ask for a retry. */
static void
note_content(struct idem_exchange *exchange, const struct idem_recording *recording)
{
	const struct idem_route *route = exchange->route;
	const struct idem_terms *terms = route->terms;
	enum idem_coding coding;
	struct idem_bytes body;

	if (terms == nullptr || recording->body.len == 0 ||
	    !idem_content_matters(recording->status, terms->rules, terms->rule_count))
		return;
	coding = find_coding(recording->fields);
	body = coding == IDEM_CODING_PLAIN ? recording->body : recording->unpacked;
	if (coding == IDEM_CODING_OTHER || body.data == nullptr ||
	    idem_content_judge_whole(find_field(recording->fields, "Content-Type"), body, body.len,
	                             recording->status, terms->rules, terms->rule_count,
	                             &exchange->evidence.configured) != IDEM_OK) {
		idem_exchange_warn(exchange, IDEM_WARN_BODY_UNREAD, nullptr);
		idem_http_note_unread(&route->rules, &exchange->evidence);
	}
}

static void
note_fields(struct idem_exchange *exchange, struct idem_fields fields)
{
	for (size_t i = 0; i < fields.count; i++)
		if (!idem_http_note_field(&exchange->route->rules, fields.all[i], &exchange->evidence))
			idem_exchange_warn(exchange, IDEM_WARN_OUTCOME_INVALID, NULL);
}

void
idem_exchange_read_response(struct idem_exchange *exchange, const struct idem_recording *recording)
{
	struct idem_evidence *evidence = &exchange->evidence;

	evidence->status = recording->status;
	evidence->answered = recording->status != 0;
	evidence->whole = recording->is_whole;
	evidence->configured = recording->outcome;
	if (evidence->configured == IDEM_JUDGED_NONE)
		note_content(exchange, recording);
	note_fields(exchange, recording->fields);
	note_fields(exchange, recording->trailers);
	idem_http_note_status_line(recording->reason, evidence);
	if (evidence->answered)
		make_records(exchange, recording);
}

struct idem_encoded
idem_exchange_take_record(struct idem_exchange *exchange)
{
	struct idem_encoded *from =
		exchange->with_body.bytes != NULL ? &exchange->with_body : &exchange->without_body;
	struct idem_encoded record = *from;

	exchange->offered_body = from == &exchange->with_body;
	*from = (struct idem_encoded){0};
	idem_exchange_count_record(exchange, (struct idem_bytes){record.bytes, record.len});
	return record;
}

void
idem_exchange_forget_response(struct idem_exchange *exchange)
{
	free(exchange->with_body.bytes);
	free(exchange->without_body.bytes);
	exchange->with_body = exchange->without_body = (struct idem_encoded){0};
	exchange->evidence = (struct idem_evidence){0};
}
