/* Turns messages into the driver's commands, and its replies into messages. */
#include "channel.h"

#include <stdio.h>

#include "../base/bytes.h"
#include "../base/container.h"
#include "../base/grow.h"
#include "../http/events.h"
#include "../http/submit.h"
#include "../http/visitor.h"
#include "../warnings/idle.h"
#include "contract.h"
#include "terms.h"

/*
 * A burst would spend the store's timeout in its queue, and so look like an outage.  While AT_STORE_MAX
 * exchanges are at the store, messages stay in the inbox instead, for up to DELAY_MAX of its timeouts.
 */
#define AT_STORE_MAX 512
#define DELAY_MAX 10

struct channel_route {
	struct idem_route base;
	size_t users; /* its exchanges, and the channel while it remembers the route */
	size_t options_len;
	unsigned char options[];
};

struct channel_exchange {
	struct idem_exchange base;
	struct idem_channel *channel;
	uint32_t number;
	struct idem_field *fields;
	unsigned char head[];
};

/* ---- replies ---- */

static void
flush(struct idem_timer *timer)
{
	struct idem_channel *channel = CONTAINER_OF(timer, struct idem_channel, flush);
	struct idem_writer out = channel->outbox;

	channel->outbox = (struct idem_writer){0};
	if (out.failed) {
		free(out.bytes);
		out.bytes = NULL;
	}
	channel->deliver(channel, out.bytes, out.len);
}

static enum idem_result
find_result(const struct idem_exchange *exchange, const struct idem_reply *reply)
{
	if (reply->type < IDEM_REPLY_PASS)
		return IDEM_RESULT_NONE;
	if (reply->code != NULL)
		return reply->result;
	if (exchange->outcome != IDEM_JUDGED_NONE)
		return idem_result_of_outcome(exchange->outcome);
	if (reply->type == IDEM_REPLY_PASS)
		return IDEM_RESULT_BYPASS;
	return reply->type == IDEM_REPLY_REPLACE ? IDEM_RESULT_REPLAYED : IDEM_RESULT_NONE;
}

static void
write_reply(struct idem_exchange *base, const struct idem_reply *reply)
{
	const struct channel_exchange *exchange = CONTAINER_OF(base, struct channel_exchange, base);
	struct idem_channel *channel = exchange->channel;
	struct idem_loop *loop = channel->driver->env->loop;
	const uint32_t numbers[] = {base->guard != NULL ? idem_guard_attempt(base->guard) : 0,
	                            base->outcome,
	                            reply->status,
	                            reply->is_repeat,
	                            idem_job_read_record(reply),
	                            find_result(base, reply)};
	struct idem_writer *out = &channel->outbox;
	size_t start = idem_wire_begin_message(out, reply->type, exchange->number);
	char id[IDEM_ID_TEXT_LEN] = "";

	if (base->guard != NULL)
		idem_id_text(idem_guard_found_id(base->guard), id);
	idem_wire_write_raw(out, numbers, sizeof numbers);
	idem_wire_write_bytes(out, idem_bytes_of(id));
	idem_wire_write_bytes(out, idem_bytes_of(reply->code));
	idem_wire_write_bytes(out, reply->reason);
	idem_wire_write_fields(out, reply->fields);
	idem_wire_write_bytes(out, reply->coding);
	idem_wire_write_bytes(out, reply->body);
	idem_wire_end_message(out, start);
	if (!channel->flush.armed) {
		channel->flush.fire = flush;
		loop->ops->timer_start(loop, &channel->flush, 0);
	}
}

void
idem_channel_reply(struct idem_channel *channel, uint32_t number, const struct idem_reply *reply)
{
	struct channel_exchange empty = {.channel = channel, .number = number};

	write_reply(&empty.base, reply);
}

/* ---- routes ---- */

/* Returns false, and writes what is wrong, unless all options are valid.  The caller frees *ret_terms. */
static bool
read_options(struct idem_bytes in, struct idem_settings *settings, struct idem_writer *out,
             struct idem_terms **ret_terms)
{
	struct idem_fields options = {0};
	struct idem_option_fault fault;
	struct idem_field *array;
	int rc;

	idem_settings_init(settings, idem_wire_read_number(&in) == 1 ? IDEM_HOST_JOB : IDEM_HOST_NODE);
	array = idem_wire_read_fields(&in, &options);
	rc = array != NULL ? IDEM_OK : IDEM_E_NOMEM;
	for (size_t i = 0; rc == IDEM_OK && i < options.count; i++) {
		fault.name = options.all[i].name;
		if (!idem_settings_set(settings, fault.name, options.all[i].value, fault.why))
			rc = IDEM_E_INVALID;
	}
	free(array);
	if (rc == IDEM_OK)
		rc = idem_terms_read(settings, &fault, ret_terms);
	if (rc == IDEM_E_INVALID) {
		idem_wire_write_bytes(out, idem_bytes_of(fault.why));
		idem_wire_write_bytes(out, fault.name);
	}
	out->failed |= rc == IDEM_E_NOMEM;
	return rc == IDEM_OK;
}

static void
write_setting(struct idem_writer *out, const char *name, struct idem_bytes value)
{
	idem_wire_write_bytes(out, idem_bytes_of(name));
	idem_wire_write_bytes(out, value);
}

/* Gives each idle setting a text by the name "idle NAME", in which "%s" stands for the option's name. */
static void
write_idle_settings(struct idem_writer *out, const struct idem_settings *given, struct idem_settings final,
                    bool is_for_events)
{
	const struct idem_setting_use use = {.given = given, .final = &final, .asks = final.asks};

	if (is_for_events)
		idem_http_adapt_to_events(&final);
	for (const struct idem_idle_rule *rule = idem_idle_rules; rule->name != NULL; rule++) {
		struct idem_wording words;
		char name[64], text[sizeof words];

		if (!rule->is_idle(&use))
			continue;
		idem_warning_word(IDEM_WARN_SETTING_IDLE, final.host, idem_bytes_of("%s"),
		                  idem_bytes_of(rule->detail), &words);
		(void)snprintf(name, sizeof name, "idle %s", rule->name);
		(void)snprintf(text, sizeof text, "The option %s. %s", words.cause, words.cure);
		write_setting(out, name, idem_bytes_of(text));
	}
}

static void
check_options(struct idem_bytes options, struct idem_writer *out)
{
	struct idem_settings given, settings;
	struct idem_terms *terms;
	char buf[IDEM_EXPECTED_SIZE];

	if (!read_options(options, &given, out, &terms))
		return;
	settings = given;
	idem_settings_complete(&settings);
	if (settings.stops_double_submits)
		settings.max_response = idem_http_limit_keyless_response(&given);
	idem_wire_write_bytes(out, idem_bytes_of(""));
	for (const struct idem_setting *row = idem_setting_rows; row->name != NULL; row++)
		if ((row->hosts & IDEM_HOSTS_NODE) != 0)
			write_setting(out, row->name, idem_setting_show(row, &settings, buf));
	write_idle_settings(out, &given, settings, terms != NULL && terms->event_space.len > 0);
	if (terms == NULL)
		return;
	idem_terms_list_directives(terms, buf);
	write_setting(out, "contract_sets", idem_bytes_of(buf));
	write_setting(out, "for_events", idem_bytes_of(terms->event_space.len > 0 ? "on" : "off"));
	idem_terms_free(terms);
}

static void
make_visitor_cookie(struct idem_bytes in, struct idem_writer *out)
{
	struct idem_http_visit visit = {0};
	struct idem_field *request, *response;
	char cookie[IDEM_VISITOR_COOKIE_SIZE];

	visit.status = idem_wire_read_number(&in);
	visit.has_tls = idem_wire_read_number(&in) != 0;
	visit.target = idem_wire_read_bytes(&in);
	request = idem_wire_read_fields(&in, &visit.request);
	response = idem_wire_read_fields(&in, &visit.response);
	if (request == NULL || response == NULL || idem_http_make_visitor_cookie(&visit, cookie) != IDEM_OK)
		out->failed = true;
	else
		idem_wire_write_raw(out, cookie, strlen(cookie));
	free(request);
	free(response);
}

void
idem_channel_compute(struct idem_bytes in, struct idem_writer *out)
{
	switch (idem_wire_read_number(&in)) {
	case IDEM_FUNCTION_CHECK:
		check_options(in, out);
		break;
	case IDEM_FUNCTION_VISITOR_COOKIE:
		make_visitor_cookie(in, out);
		break;
	default:
		out->failed = true;
	}
}

static void
drop_route(struct channel_route *route)
{
	if (route == NULL || --route->users > 0)
		return;
	idem_terms_free(route->base.terms);
	free(route);
}

static void
free_exchange(struct idem_exchange *base)
{
	struct channel_exchange *exchange = CONTAINER_OF(base, struct channel_exchange, base);

	idem_exchange_clear(base);
	drop_route(CONTAINER_OF(base->route, struct channel_route, base));
	exchange->channel->exchanges[exchange->number] = NULL;
	free(exchange->fields);
	free(exchange);
}

static struct channel_route *
create_route(const struct idem_channel *channel, struct idem_bytes options)
{
	struct channel_route *route = options.len > 0 ? calloc(1, sizeof *route + options.len) : NULL;
	struct idem_writer nowhere = {.failed = true};
	struct idem_settings settings;

	if (route == NULL)
		return NULL;
	options.data = memcpy(route->options, options.data, options.len);
	if (!read_options(options, &settings, &nowhere, &route->base.terms)) {
		free(route);
		return NULL;
	}
	route->options_len = options.len;
	route->users = 1;
	route->base.driver = channel->driver;
	route->base.reply = write_reply;
	route->base.end = free_exchange;
	idem_route_configure(&route->base, &settings);
	if (route->base.terms != NULL)
		idem_terms_apply(&route->base);
	return route;
}

/* NULL: out of memory, or the binding has not checked the options. */
static struct channel_route *
read_route(struct idem_channel *channel, struct idem_bytes *in)
{
	struct channel_route **slot = &channel->routes[idem_wire_read_number(in) % IDEM_CHANNEL_ROUTES],
			     *known = *slot;
	struct idem_bytes options = idem_wire_read_bytes(in);

	if (known == NULL ||
	    !idem_bytes_equal(options, (struct idem_bytes){known->options, known->options_len})) {
		drop_route(known);
		*slot = create_route(channel, options);
	}
	return *slot;
}

/* ---- exchanges ---- */

static bool
make_room(struct idem_channel *channel, size_t number)
{
	size_t capacity = channel->capacity;
	struct channel_exchange **exchanges =
		idem_grow(channel->exchanges, &capacity, number + 1, sizeof(struct channel_exchange *));

	if (exchanges == NULL)
		return false;
	channel->exchanges = exchanges;
	while (channel->capacity < capacity)
		exchanges[channel->capacity++] = NULL;
	return true;
}

static struct idem_scope
read_scope(struct idem_bytes *in)
{
	struct idem_bytes bytes = idem_wire_read_bytes(in);
	bool is_text = idem_wire_read_number(in) != 0;

	return (struct idem_scope){bytes, is_text, (enum idem_trust_setting)idem_wire_read_number(in)};
}

/* Copies and reads a head.  NULL: out of memory. */
static struct channel_exchange *
create_exchange(struct idem_channel *channel, uint32_t number, struct channel_route *route,
                struct idem_bytes in)
{
	struct channel_exchange *exchange =
		in.len > 0 && make_room(channel, number) ? malloc(sizeof *exchange + in.len) : NULL;
	struct idem_head *head;

	if (exchange == NULL)
		return NULL;
	*exchange =
		(struct channel_exchange){.base.route = &route->base, .channel = channel, .number = number};
	in.data = memcpy(exchange->head, in.data, in.len);
	head = &exchange->base.head;
	head->line = idem_wire_read_bytes(&in);
	head->key = idem_wire_read_bytes(&in);
	head->operation = idem_wire_read_bytes(&in);
	head->label = idem_wire_read_bytes(&in);
	head->user = idem_wire_read_bytes(&in);
	head->scope = read_scope(&in);
	head->former_scope = read_scope(&in);
	exchange->fields = idem_wire_read_fields(&in, &head->fields);
	if (exchange->fields == NULL) {
		free(exchange);
		return NULL;
	}
	route->users++;
	channel->exchanges[number] = exchange;
	return exchange;
}

static bool
prepare_by_contract(struct idem_exchange *exchange, bool is_summary, struct idem_bytes in)
{
	struct idem_contract_request request = {.has_default_scope = idem_wire_read_number(&in) != 0};

	request.unpacked = idem_wire_read_bytes(&in);
	request.body = idem_wire_read_bytes(&in);
	request.peer = idem_wire_read_bytes(&in);
	if (is_summary)
		request.summary = in;
	else
		request.body = in;
	return idem_exchange_prepare_by_contract(exchange, &request);
}

static bool
prepare(struct idem_exchange *exchange, struct idem_bytes in)
{
	bool is_summary = idem_wire_read_number(&in) != 0;

	if (exchange->route->terms != NULL)
		return prepare_by_contract(exchange, is_summary, in);
	if (!idem_exchange_read_key(exchange) || !idem_exchange_identify(exchange))
		return false;
	if (is_summary)
		return idem_exchange_restore_body(exchange, in);
	return idem_exchange_add_body(exchange, in) && idem_exchange_end_body(exchange);
}

static void
begin(struct idem_channel *channel, uint32_t number, struct idem_bytes in)
{
	struct channel_route *route = read_route(channel, &in);
	struct channel_exchange *exchange =
		route != NULL ? create_exchange(channel, number, route, idem_wire_read_bytes(&in)) : NULL;

	if (exchange == NULL) {
		idem_channel_reply(channel, number, &(struct idem_reply){.type = IDEM_REPLY_FAIL});
	} else if (prepare(&exchange->base, in)) {
		idem_exchange_begin(&exchange->base);
	} else {
		free_exchange(&exchange->base);
	}
}

static void
note_keyless(struct idem_channel *channel, struct idem_bytes in)
{
	struct channel_route *route = read_route(channel, &in);
	struct channel_exchange exchange = {.channel = channel};
	unsigned status = idem_wire_read_number(&in);

	exchange.base.head.line = idem_wire_read_bytes(&in);
	exchange.fields = idem_wire_read_fields(&in, &exchange.base.head.fields);
	if (route != NULL) {
		exchange.base.route = &route->base;
		idem_exchange_note_keyless(&exchange.base, status);
	}
	free(exchange.fields);
}

static void
respond(struct idem_exchange *exchange, struct idem_bytes in)
{
	struct idem_recording recording = {.status = idem_wire_read_number(&in)};
	struct idem_field *array;

	recording.is_whole = idem_wire_read_number(&in);
	recording.is_foreign = idem_wire_read_number(&in);
	recording.outcome = idem_judgement_parse(idem_wire_read_bytes(&in));
	recording.reason = idem_wire_read_bytes(&in);
	recording.body = idem_wire_read_bytes(&in);
	array = idem_wire_read_fields(&in, &recording.fields);
	if (array == NULL) /* its fields may state the outcome */
		recording.outcome = IDEM_JUDGED_UNKNOWN;
	idem_exchange_obey(exchange, IDEM_COMMAND_RESPOND, &recording);
	free(array);
}

static void
respond_for_job(struct idem_exchange *exchange, struct idem_bytes in)
{
	enum idem_job_result kind = (enum idem_job_result)idem_wire_read_number(&in);
	struct idem_recording recording = idem_job_record(kind, idem_wire_read_bytes(&in));

	idem_exchange_obey(exchange, IDEM_COMMAND_RESPOND, &recording);
}

/* ---- the inbox ---- */

static void
read_message(struct idem_channel *channel, bool may_begin)
{
	struct idem_bytes in = {channel->inbox.bytes + channel->obeyed, channel->inbox.len - channel->obeyed};
	uint32_t type = idem_wire_read_number(&in);
	uint32_t number = idem_wire_read_number(&in);
	struct idem_bytes rest = idem_wire_read_bytes(&in);
	struct channel_exchange *exchange = number < channel->capacity ? channel->exchanges[number] : NULL;

	channel->obeyed = channel->inbox.len - in.len;
	if (type == IDEM_MESSAGE_KEYLESS)
		note_keyless(channel, rest);
	else if (exchange != NULL && type == IDEM_COMMAND_RESPOND)
		respond(&exchange->base, rest);
	else if (exchange != NULL && type == IDEM_MESSAGE_RESULT)
		respond_for_job(&exchange->base, rest);
	else if (exchange != NULL)
		idem_exchange_obey(&exchange->base, (enum idem_command)type, NULL);
	else if (type == IDEM_MESSAGE_BEGIN && may_begin)
		begin(channel, number, rest);
	else if (type >= IDEM_MESSAGE_ADMIN && may_begin && channel->operate != NULL)
		channel->operate(channel, type, number, rest);
}

static void
read_inbox(struct idem_channel *channel, size_t at_store_max, bool may_begin)
{
	struct idem_driver *driver = channel->driver;
	struct idem_loop *loop = driver->env->loop;

	while (channel->obeyed < channel->inbox.len && driver->at_store < at_store_max)
		read_message(channel, may_begin);
	if (channel->obeyed == channel->inbox.len) {
		driver->when_less_busy = NULL;
		loop->ops->timer_stop(loop, &channel->resume);
		loop->ops->timer_stop(loop, &channel->overdue);
		free(channel->inbox.bytes);
		channel->inbox = (struct idem_writer){.failed = channel->inbox.failed};
		channel->obeyed = 0;
	} else if (!channel->overdue.armed) {
		driver->when_less_busy = &channel->resume;
		loop->ops->timer_start(loop, &channel->overdue, DELAY_MAX * driver->env->store_timeout_ms);
	}
}

static void
read_more(struct idem_timer *timer)
{
	read_inbox(CONTAINER_OF(timer, struct idem_channel, resume), AT_STORE_MAX, true);
}

static void
read_all(struct idem_timer *timer)
{
	read_inbox(CONTAINER_OF(timer, struct idem_channel, overdue), SIZE_MAX, true);
}

void
idem_channel_receive(struct idem_channel *channel, const void *bytes, size_t len)
{
	channel->resume.fire = read_more;
	channel->overdue.fire = read_all;
	idem_wire_write_raw(&channel->inbox, bytes, len);
	if (channel->inbox.failed)
		channel->deliver(channel, NULL, 0);
	read_more(&channel->resume);
}

void
idem_channel_stop(struct idem_channel *channel)
{
	struct idem_loop *loop = channel->driver->env->loop;

	read_inbox(channel, SIZE_MAX, false);
	for (size_t i = 0; i < channel->capacity; i++)
		if (channel->exchanges[i] != NULL)
			free_exchange(&channel->exchanges[i]->base);
	for (size_t i = 0; i < IDEM_CHANNEL_ROUTES; i++)
		drop_route(channel->routes[i]);
	loop->ops->timer_stop(loop, &channel->flush);
	free(channel->exchanges);
	free(channel->outbox.bytes);
	*channel = (struct idem_channel){.driver = channel->driver, .deliver = channel->deliver};
}
