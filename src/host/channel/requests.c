/* Builds an exchange from a BEGIN message and the pieces of its body. */
#include "../../base/clock.h"
#include "../../engine/body.h"
#include "../contract.h"
#include "../exchange.h"
#include "parts.h"

static void
drop_pieces(struct channel_exchange *exchange)
{
	free(exchange->start.bytes);
	idem_body_free(exchange->hashing);
	exchange->start = (struct idem_writer){0};
	exchange->hashing = NULL;
}

void
idem_channel_free_exchange(struct idem_exchange *base)
{
	struct channel_exchange *exchange = CONTAINER_OF(base, struct channel_exchange, base);

	idem_exchange_clear(base);
	idem_channel_drop_route(CONTAINER_OF(base->route, struct channel_route, base));
	idem_channel_remove(exchange);
	drop_pieces(exchange);
	free(exchange->key.joined.bytes);
	free(exchange->operation.joined.bytes);
	free(exchange->scope.joined.bytes);
	free(exchange->former_scope.joined.bytes);
	free(exchange->fields);
	free(exchange);
}

/* Returns NULL if memory runs out, or if IDEM_FUNCTION_CHECK did not produce the bytes. */
static struct channel_route *
find_route(struct idem_channel *channel, uint32_t number, struct idem_bytes bytes)
{
	struct channel_route **slot = &channel->routes[number % IDEM_CHANNEL_ROUTES], *known = *slot;
	struct idem_option_fault fault;

	if (known != NULL && idem_bytes_equal(bytes, (struct idem_bytes){known->bytes, known->len}))
		return known;
	idem_channel_drop_route(known);
	*slot = NULL;
	if (idem_channel_create_route(channel->driver, bytes, &fault, slot) != IDEM_OK)
		return NULL;
	(*slot)->base.reply = idem_channel_send_reply;
	(*slot)->base.end = idem_channel_free_exchange;
	return *slot;
}

struct channel_route *
idem_channel_read_route(struct idem_channel *channel, struct idem_bytes *in)
{
	uint32_t number = idem_wire_read_number(in);

	return find_route(channel, number, idem_wire_read_text(in));
}

/* ---- the head ---- */

static void
refuse_name(struct channel_exchange *exchange, const char *why)
{
	static const struct idem_field type = {IDEM_BYTES_LITERAL("Content-Type"),
	                                       IDEM_BYTES_LITERAL("text/plain; charset=utf-8")};
	const struct idem_reply reply = {.type = IDEM_REPLY_FAIL,
	                                 .code = "name-invalid",
	                                 .status = 500,
	                                 .fields = {&type, 1},
	                                 .body = idem_bytes_of(why),
	                                 .detail = idem_bytes_of(why)};

	idem_channel_send_reply(&exchange->base, &reply);
}

/* If a function in this section returns false, it has already sent the exchange's last reply. */
static bool
read_name(struct channel_exchange *exchange, struct idem_bytes *in, const char *what, bool is_scope,
          struct name *name)
{
	const struct name_rules rules = {exchange->base.route->language, idem_bytes_of(what), is_scope};
	char why[NAME_FAULT_SIZE];
	int rc = idem_channel_read_name(in, &rules, name, why);

	if (rc == IDEM_E_INVALID)
		refuse_name(exchange, why);
	else if (rc != IDEM_OK)
		idem_reply_last(&exchange->base, IDEM_HTTP_FAIL, NULL);
	return rc == IDEM_OK;
}

/*
 * Tells whether the option "trust" declares that each scope names one unverified guest.  In Node, the scope
 * itself declares this, with { unverified }.
 */
static bool
states_unverified(const struct idem_route *route)
{
	return route->language != IDEM_LANGUAGE_NODE && route->settings.trust == IDEM_TRUSTS_UNVERIFIED;
}

static bool
read_scope(struct channel_exchange *exchange, struct idem_bytes *in, const char *what, struct name *name,
           struct idem_scope *ret_scope)
{
	uint32_t trust;

	if (!read_name(exchange, in, what, true, name))
		return false;
	trust = idem_wire_read_number(in);
	if (trust == IDEM_TRUSTS_ANY && name->bytes.data != NULL && states_unverified(exchange->base.route))
		trust = IDEM_TRUSTS_UNVERIFIED;
	*ret_scope = (struct idem_scope){name->bytes, name->is_text,
	                                 trust <= IDEM_TRUSTS_UNVERIFIED ? (enum idem_trust_setting)trust
	                                                                 : IDEM_TRUSTS_UNVERIFIED};
	return true;
}

static bool
read_head(struct channel_exchange *exchange, struct idem_bytes in)
{
	struct idem_head *head = &exchange->base.head;

	head->line = idem_wire_read_text(&in);
	if (!read_name(exchange, &in, "the key", false, &exchange->key) ||
	    !read_name(exchange, &in, "the step", false, &exchange->operation))
		return false;
	if (exchange->is_job && exchange->operation.bytes.data != NULL &&
	    exchange->operation.bytes.len == 0) {
		refuse_name(exchange, "the step must be a name, such as \"charge\"");
		return false;
	}
	if (exchange->key.bytes.len > 0)
		head->key = exchange->key.bytes;
	head->operation = exchange->operation.bytes;
	head->label = exchange->label = idem_wire_read_bytes(&in);
	head->user = idem_wire_read_text(&in);
	if (!read_scope(exchange, &in, "the scope", &exchange->scope, &head->scope) ||
	    !read_scope(exchange, &in, "the former scope", &exchange->former_scope, &head->former_scope))
		return false;
	if (head->scope.bytes.data == NULL)
		head->scope.bytes = idem_bytes_of("");
	exchange->peer = idem_wire_read_bytes(&in);
	exchange->fields = idem_wire_read_fields(&in, &head->fields);
	exchange->arrived_ms = idem_wire_read_number(&in);
	exchange->arrived_ms |= (uint64_t)idem_wire_read_number(&in) << 32;
	if (exchange->fields == NULL)
		idem_reply_last(&exchange->base, IDEM_HTTP_FAIL, NULL);
	return exchange->fields != NULL;
}

/* ---- the body ---- */

static uint64_t
find_age_ms(const struct channel_exchange *exchange)
{
	uint64_t now_ms;

	if (exchange->arrived_ms == 0)
		return 0;
	now_ms = idem_clock_ms(CLOCK_REALTIME);
	return now_ms > exchange->arrived_ms ? now_ms - exchange->arrived_ms : 0;
}

static bool
prepare(struct channel_exchange *exchange, struct idem_contract_request *request)
{
	struct idem_exchange *base = &exchange->base;

	request->has_default_scope = exchange->scope.bytes.data == NULL;
	request->peer = exchange->peer;
	request->age_ms = find_age_ms(exchange);
	base->memo = exchange->channel != NULL ? &exchange->channel->memo : NULL;
	if (base->route->terms != NULL)
		return idem_exchange_prepare_by_contract(base, request);
	if (!idem_exchange_read_key(base) || !idem_exchange_identify(base))
		return false;
	if (request->summary.data != NULL)
		return idem_exchange_restore_body(base, request->summary);
	return idem_exchange_add_body(base, request->body) && idem_exchange_end_body(base, request->body);
}

/* False: out of memory. */
static bool
start_hashing(struct channel_exchange *exchange)
{
	static const struct idem_body_rules rules = {.mode = IDEM_BODY_RAW};
	struct idem_bytes type = find_field(exchange->base.head.fields, "Content-Type");

	return idem_body_new(&rules, &exchange->hashing) == IDEM_OK &&
	       idem_body_set_type(exchange->hashing, type) == IDEM_OK &&
	       idem_body_add(exchange->hashing, exchange->start.bytes, exchange->start.len) == IDEM_OK;
}

/*
 * Keeps the start of the body, up to IDEM_ROUTE_JSON_MAX, to be read as JSON or searched for a key.  A longer
 * body is also hashed.  Returns false if memory is short.
 */
static bool
collect(struct channel_exchange *exchange, struct idem_bytes piece)
{
	struct idem_bytes kept = idem_bytes_take(&piece, IDEM_ROUTE_JSON_MAX - exchange->start.len);

	idem_wire_write_raw(&exchange->start, kept.data, kept.len);
	if (exchange->start.failed)
		return false;
	if (piece.len == 0)
		return true;
	if (exchange->hashing == NULL && !start_hashing(exchange))
		return false;
	return idem_body_add(exchange->hashing, piece.data, piece.len) == IDEM_OK;
}

/*
 * Replaces request->body, which is only the last piece, with the collected body.  Returns false if memory
 * runs out.
 */
static bool
end_pieces(struct channel_exchange *exchange, struct idem_contract_request *request,
           struct idem_body_summary *summary)
{
	request->body = (struct idem_bytes){exchange->start.bytes, exchange->start.len};
	if (exchange->hashing == NULL)
		return true;
	if (idem_body_finish(exchange->hashing) != IDEM_OK)
		return false;
	*summary = idem_body_summarize(exchange->hashing);
	request->summary = (struct idem_bytes){summary, sizeof *summary};
	return true;
}

void
idem_channel_take_piece(struct channel_exchange *exchange, struct idem_bytes in)
{
	uint32_t piece = idem_wire_read_number(&in);
	struct idem_contract_request request = {.unpacked = idem_wire_read_bytes(&in)};
	bool is_last = piece != IDEM_PIECE_MORE, is_whole = is_last && exchange->start.len == 0;
	struct idem_body_summary summary;

	if (piece == IDEM_PIECE_SUMMARY)
		request.summary = idem_wire_read_text(&in);
	request.body = in;
	if (!is_whole && (!collect(exchange, in) || (is_last && !end_pieces(exchange, &request, &summary)))) {
		idem_reply_last(&exchange->base, IDEM_HTTP_FAIL, NULL);
		idem_channel_free_exchange(&exchange->base);
	} else if (is_last && prepare(exchange, &request)) {
		drop_pieces(exchange);
		idem_exchange_begin(&exchange->base);
	} else if (is_last) {
		idem_channel_free_exchange(&exchange->base);
	}
}

/* ---- messages without an exchange ---- */

void
idem_channel_begin(struct idem_channel *channel, uint32_t number, struct idem_bytes in)
{
	uint32_t route_number = idem_wire_read_number(&in);
	struct idem_bytes route_bytes = idem_wire_read_text(&in), head = idem_wire_read_text(&in);
	struct channel_route *route = find_route(channel, route_number, route_bytes);
	struct channel_exchange *exchange = route != NULL ? malloc(sizeof *exchange + head.len) : NULL;
	const bool is_job = idem_channel_is_for_jobs(route_bytes);

	if (exchange != NULL)
		*exchange = (struct channel_exchange){
			.base.route = &route->base, .channel = channel, .number = number, .is_job = is_job};
	if (exchange == NULL || !idem_channel_add(exchange)) {
		struct channel_exchange empty = {.channel = channel, .number = number, .is_job = is_job};

		if (route != nullptr)
			empty.base.route = &route->base;
		idem_channel_send_reply(&empty.base, &(struct idem_reply){.type = IDEM_REPLY_FAIL});
		free(exchange);
		return;
	}
	route->users++;
	head.data = memcpy(exchange->head, head.data, head.len);
	if (read_head(exchange, head))
		idem_channel_take_piece(exchange, in);
	else
		idem_channel_free_exchange(&exchange->base);
}

void
idem_channel_note_keyless(struct idem_channel *channel, struct idem_bytes in)
{
	struct channel_route *route = idem_channel_read_route(channel, &in);
	struct channel_exchange exchange = {.channel = channel};
	unsigned status = idem_wire_read_number(&in);

	exchange.base.head.line = idem_wire_read_text(&in);
	exchange.fields = idem_wire_read_fields(&in, &exchange.base.head.fields);
	if (route != NULL) {
		exchange.base.route = &route->base;
		idem_exchange_note_keyless(&exchange.base, status);
	}
	free(exchange.fields);
}
