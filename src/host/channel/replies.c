/* Encodes replies (struct idem_reply) as messages to a package. */
#include "../../base/hex.h"
#include "../../stores/on_server.h"
#include "../exchange.h"
#include "parts.h"

/*
 * The shortest body that consecutive replies may share.  A shorter body is cheaper to copy than to compare
 * with the previous body.
 */
#define REPEATED_BYTES_MIN 4096

/* This is added to a reply's outcome if its request has waited for another one. */
static constexpr uint32_t HAS_WAITED = 256;

static enum idem_result
find_result(const struct idem_exchange *exchange, const struct idem_reply *reply)
{
	if (reply->type < IDEM_REPLY_PASS)
		return IDEM_RESULT_NONE;
	if (exchange->store_failed)
		return IDEM_RESULT_STORE_ERROR;
	if (reply->code != NULL)
		return reply->result;
	if (exchange->outcome != IDEM_JUDGED_NONE)
		return idem_result_of_outcome(exchange->outcome);
	if (reply->type == IDEM_REPLY_PASS)
		return IDEM_RESULT_BYPASS;
	return reply->type == IDEM_REPLY_REPLACE ? IDEM_RESULT_REPLAYED : IDEM_RESULT_NONE;
}

static uint32_t
encode_outcome(const struct idem_exchange *exchange)
{
	return exchange->outcome + (exchange->stage == IDEM_STAGE_WAITING ? HAS_WAITED : 0);
}

/* Returns where the body begins in out. */
static size_t
write_message(struct idem_writer *out, const struct channel_exchange *exchange,
              const struct idem_reply *reply, enum idem_job_answer answer, const char *id)
{
	const struct idem_exchange *base = &exchange->base;
	const uint32_t numbers[] = {base->guard != NULL ? idem_guard_attempt(base->guard) : 0,
	                            encode_outcome(base),
	                            reply->status,
	                            reply->is_repeat,
	                            answer,
	                            find_result(base, reply)};
	size_t start = idem_wire_begin_message(out, reply->type, exchange->number), body_at;

	idem_wire_write_raw(out, numbers, sizeof numbers);
	idem_wire_write_bytes(out, idem_bytes_of(id));
	idem_wire_write_bytes(out, idem_bytes_of(reply->code));
	idem_wire_write_bytes(out, reply->reason);
	idem_wire_write_fields(out, reply->fields);
	idem_wire_write_bytes(out, reply->coding);
	if (reply->coding.len > 0)
		idem_wire_write_bytes(out, reply->last_event);
	idem_wire_write_bytes(out, reply->body);
	body_at = out->len - reply->body.len;
	if (reply->trailers.count > 0 || reply->problem.len > 0)
		idem_wire_write_fields(out, reply->trailers);
	if (reply->problem.len > 0)
		idem_wire_write_bytes(out, reply->problem);
	idem_wire_end_message(out, start);
	return body_at;
}

/*
 * Compares eight bytes at a time.  WebAssembly's memcmp() compares byte by byte, and so would delay a burst
 * of large replays beyond the store's timeout.
 */
static bool
is_same_body(const uint8_t *one, const uint8_t *other, size_t len)
{
	size_t at = 0;

	for (uint64_t a, b; len - at >= sizeof a; at += sizeof a) {
		memcpy(&a, one + at, sizeof a);
		memcpy(&b, other + at, sizeof b);
		if (a != b)
			return false;
	}
	return memcmp(one + at, other + at, len - at) == 0;
}

/*
 * Writes an IDEM_REPLY_REPLACE to the outbox.  A large body that equals the previous body is left out,
 * because hundreds of duplicates can be answered at once.
 */
static void
write_replacement(const struct channel_exchange *exchange, struct idem_reply reply,
                  enum idem_job_answer answer, const char *id)
{
	struct idem_channel *channel = exchange->channel;
	struct idem_writer *out = &channel->outbox;
	bool may_share = reply.body.len >= REPEATED_BYTES_MIN && !out->failed;

	reply.is_repeat = may_share && reply.body.len == channel->last_body_len &&
	                  is_same_body(reply.body.data, out->bytes + channel->last_body_at, reply.body.len);
	if (reply.is_repeat) {
		reply.body.len = 0;
		(void)write_message(out, exchange, &reply, answer, id);
	} else {
		channel->last_body_at = write_message(out, exchange, &reply, answer, id);
		channel->last_body_len = may_share ? reply.body.len : 0;
	}
}

/* The fields of EXECUTE and PASS. */
struct handler_fields {
	struct idem_field all[2];
	size_t count;
	char request_id[2 * IDEM_WORK_ID_LEN + 1];
};

static void
add_field(struct handler_fields *fields, const char *name, const char *value)
{
	fields->all[fields->count++] = (struct idem_field){idem_bytes_of(name), idem_bytes_of(value)};
}

/*
 * Adds "schema" and "request-id", where they apply, to *fields, which must start zeroed.  Returns false if
 * memory runs out.
 */
static bool
list_handler_fields(const struct channel_exchange *exchange, struct handler_fields *fields)
{
	const struct idem_exchange *base = &exchange->base;
	uint8_t id[IDEM_WORK_ID_LEN];

	if (base->route != NULL && base->route->settings.sends_claim) {
		const char *schema = idem_store_get_schema(base->route->driver->env->store);

		add_field(fields, "schema", schema != NULL ? schema : "idem");
	}
	/*
	 * A click gets no request id, because a later, deliberate submission of the same form
	 * would get the same id.
	 */
	if (base->guard == NULL || exchange->is_job || idem_exchange_is_click(base))
		return true;
	if (!idem_guard_find_work_id(base->guard, id))
		return false;
	idem_hex_write(id, sizeof id, fields->request_id);
	add_field(fields, "request-id", fields->request_id);
	return true;
}

void
idem_channel_write_reply(struct idem_writer *out, const struct channel_exchange *exchange,
                         struct idem_reply reply)
{
	const struct idem_exchange *base = &exchange->base;
	const bool calls_handler = reply.type == IDEM_REPLY_EXECUTE || reply.type == IDEM_REPLY_PASS;
	char id[IDEM_ID_TEXT_LEN] = "";
	struct job_answer answer = {0};
	struct handler_fields fields = {0};

	if (base->guard != NULL)
		idem_id_text(idem_guard_found_id(base->guard), id);
	if (reply.type == IDEM_REPLY_FAIL && reply.status == 0)
		reply.status = base->evidence.sent ? 502 : 503;
	if (calls_handler) {
		out->failed |= !list_handler_fields(exchange, &fields);
		reply.fields = (struct idem_fields){fields.all, fields.count};
	}
	if (exchange->is_job && reply.type > IDEM_REPLY_PASS)
		answer = idem_channel_answer_job(exchange, &reply, id);
	if (answer.kind == IDEM_ANSWER_ERROR) {
		reply.fields = (struct idem_fields){answer.fields, answer.field_count};
		reply.body = (struct idem_bytes){answer.message.bytes, answer.message.len};
		out->failed |= answer.message.failed;
	}
	if (reply.type == IDEM_REPLY_REPLACE && exchange->channel != NULL)
		write_replacement(exchange, reply, answer.kind, id);
	else
		(void)write_message(out, exchange, &reply, answer.kind, id);
	free(answer.message.bytes);
}

static void
flush(struct idem_timer *timer)
{
	struct idem_channel *channel = CONTAINER_OF(timer, struct idem_channel, flush);
	struct idem_writer out = channel->outbox;

	channel->outbox = (struct idem_writer){0};
	channel->last_body_len = 0;
	if (out.failed) {
		free(out.bytes);
		out.bytes = NULL;
	}
	channel->deliver(channel, out.bytes, out.len);
}

/*
 * Before an execution, the driver sends a FAIL without a status only if the package has cancelled the
 * exchange, or if memory has run out.
 */
static bool
means_no_memory(const struct channel_exchange *exchange, const struct idem_reply *reply)
{
	return reply->type == IDEM_REPLY_FAIL && reply->status == 0 && exchange->base.route != nullptr &&
	       !exchange->base.evidence.sent && !exchange->is_cancelled;
}

/* If memory is too short even for the error's text, the package gets a bare FAIL. */
static void
refuse_without_memory(struct channel_exchange *exchange)
{
	exchange->lacks_memory = true;
	idem_exchange_warn(&exchange->base, IDEM_WARN_STORE,
	                   "Idem ran out of memory, so it has refused a request or a job. Raise the "
	                   "process's limit on memory");
	if (exchange->is_job) /* job_answers.c words a job's error */
		idem_reply_last(&exchange->base, IDEM_HTTP_FAIL, nullptr);
	else
		idem_exchange_refuse(&exchange->base, IDEM_PROBLEM_STORE_UNAVAILABLE,
		                     "This attempt was not executed, because the service is short of memory. "
		                     "Retry later with the same key.");
}

void
idem_channel_send_reply(struct idem_exchange *base, const struct idem_reply *reply)
{
	struct channel_exchange *exchange = CONTAINER_OF(base, struct channel_exchange, base);
	struct idem_channel *channel = exchange->channel;
	struct idem_loop *loop = channel->driver->env->loop;

	if (means_no_memory(exchange, reply) && !exchange->lacks_memory) {
		refuse_without_memory(exchange);
		return;
	}
	idem_channel_write_reply(&channel->outbox, exchange, *reply);
	if (!channel->flush.armed) {
		channel->flush.fire = flush;
		loop->ops->timer_start(loop, &channel->flush, 0);
	}
}

void
idem_channel_reply(struct idem_channel *channel, uint32_t number, const struct idem_reply *reply)
{
	struct channel_exchange empty = {.channel = channel, .number = number};

	idem_channel_send_reply(&empty.base, reply);
}
