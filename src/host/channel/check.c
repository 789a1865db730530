/* Checks a program's options, and tells its package all that it needs to know of their route. */
#include <stdio.h>

#include "../../http/events.h"
#include "../../http/platform.h"
#include "../../http/submit.h"
#include "../../stores/kinds.h"
#include "../../stores/sqlite.h"
#include "../../warnings/idle.h"
#include "../exchange.h"
#include "parts.h"

/* The end of the messages that refuse a memory store. */
#define PRIVATE_STORE_FAULT                                                                                  \
	"would have its own memory: store and execute each key again. Use Redis or PostgreSQL, or set the "  \
	"option {option_local_store} to \"allow\"."

/* ---- values ---- */

/* Collects fields one by one.  Lengths and bytes are kept apart, because a message has all lengths first. */
struct values {
	enum idem_language language;
	size_t count;
	struct idem_writer lengths, bytes;
};

static void
add_value(struct values *values, const char *name, struct idem_bytes value)
{
	values->count++;
	idem_wire_write_number(&values->lengths, strlen(name));
	idem_wire_write_number(&values->lengths, value.len);
	idem_wire_write_raw(&values->bytes, name, strlen(name));
	idem_wire_write_raw(&values->bytes, value.data, value.len);
}

static void
add_text(struct values *values, const char *name, const char *text)
{
	char spelled[IDEM_MESSAGE_SIZE];

	idem_language_spell(values->language, text, spelled, sizeof spelled);
	add_value(values, name, idem_bytes_of(spelled));
}

/* A URI that cannot be parsed is reported when its store is opened. */
static bool
is_encrypted(const char *text, struct values *values)
{
	struct uri_fault fault;
	struct store_uri uri;
	int rc = idem_uri_parse(text, &uri, &fault);
	bool has_key_file = rc == IDEM_OK && uri.key_file != NULL;

	if (rc == IDEM_OK)
		idem_uri_free(&uri);
	values->bytes.failed |= rc == IDEM_E_NOMEM;
	return has_key_file;
}

static void
add_store(struct values *values, const struct idem_settings *settings, const char *uri)
{
	static const char missing[] =
		"the option store is empty, as it is when IDEM_STORE_URI is not set. Set it to "
		"a URI such as \"redis://localhost\", or to \"memory:\" in development.";
	static const char private[] =
		"{replicated}, each process " PRIVATE_STORE_FAULT
		" On one machine with a lasting disk, " IDEM_SQLITE_EXAMPLE " needs no server.";
	static const char unwritable[] = "the option transaction needs a PostgreSQL store, and that store "
					 "must have no key_file";
	const struct store_kind *kind = idem_kind_find(uri);
	bool is_private = settings->refuses_local_store && kind != NULL && kind->in_region;
	bool is_unwritable = settings->sends_claim && uri[0] != '\0' &&
	                     (kind == NULL || !kind->has_transactions || is_encrypted(uri, values));

	/*
	 * Recognize SQLite by its URI, because Node's addon checks the options of a SQLite store without
	 * containing that store.
	 */
	add_text(values, "store", kind != NULL ? kind->name : idem_uri_is_sqlite(uri) ? "sqlite" : "");
	add_text(values, "store_fault", uri[0] == '\0' ? missing : "");
	add_text(values, "replica_fault", is_private ? private : "");
	add_text(values, "transaction_fault", is_unwritable ? unwritable : "");
}

static void
write_values(struct idem_writer *out, const struct channel_route *route, struct idem_bytes uri)
{
	struct values values = {.language = route->base.language};
	struct idem_settings settings = route->given;
	char *uri_text = strndup(uri.data, uri.len), buf[24];

	idem_settings_complete(&settings);
	if (settings.stops_double_submits)
		settings.max_response = idem_http_limit_keyless_response(&route->given);
	for (const struct idem_setting *row = idem_setting_rows; row->name != NULL; row++)
		if ((row->hosts & IDEM_HOSTS_NODE) != 0)
			add_value(&values, row->name, idem_setting_show(row, &settings, buf));
	add_text(&values, "has_contract", route->base.terms != NULL ? "on" : "off");
	add_text(&values, "judges_bodies", idem_route_judges_bodies(&route->base) ? "on" : "off");
	add_text(&values, "needs_scope",
	         settings.stops_double_submits || route->base.rules.is_for_events ? "off" : "on");
	add_text(&values, "unreadable_result",
	         "The job is done, but its record is not JSON. Correct it with {result_replacer}.");
	if (uri_text != NULL) {
		add_store(&values, &settings, uri_text);
		explicit_bzero(uri_text, strlen(uri_text));
	}
	idem_wire_write_number(out, values.count);
	idem_wire_write_raw(out, values.lengths.bytes, values.lengths.len);
	idem_wire_write_raw(out, values.bytes.bytes, values.bytes.len);
	out->failed |= uri_text == NULL || values.lengths.failed || values.bytes.failed;
	free(uri_text);
	free(values.lengths.bytes);
	free(values.bytes.bytes);
}

/* ---- lists ---- */

/*
 * Writes the guarded methods and their flags.  On a route with a contract, needs_exchange is always set,
 * because the package cannot find the key itself.
 */
static void
write_methods(struct idem_writer *out, const struct idem_route *route)
{
	size_t start = idem_wire_begin_list(out), count = 0;
	bool is_optional = false;

	for (struct idem_bytes rest = route->settings.methods; rest.len > 0;) {
		struct idem_bytes word = idem_bytes_split(&rest, ' ');

		if (idem_bytes_is(word, "optional")) {
			is_optional = true;
			continue;
		}
		idem_wire_write_bytes(out, word);
		idem_wire_write_number(out,
		                       route->terms != NULL || (route->settings.required && !is_optional));
		idem_wire_write_number(out, is_optional);
		count++;
	}
	idem_wire_end_list(out, start, count);
}

static void
write_counting(struct idem_writer *out, const struct layers *layers)
{
	size_t start = idem_wire_begin_list(out), count = 0;

	for (size_t i = 0; i < layers->option_count; i++) {
		if (!layers->options[i].counts)
			continue;
		idem_wire_write_bytes(out, layers->options[i].name);
		idem_wire_write_number(out, layers->options[i].layer);
		count++;
	}
	idem_wire_end_list(out, start, count);
}

static bool
is_in_last_layer(const struct layers *layers, const char *name)
{
	for (size_t i = 0; i < layers->option_count; i++)
		if (layers->options[i].layer + 1 == layers->count &&
		    idem_bytes_is(layers->options[i].name, name))
			return true;
	return false;
}

/*
 * Warns of options that have no effect, but only in the innermost set of options.  An option of an outer set
 * may be meant for other routes.
 */
static void
write_idle(struct idem_writer *out, const struct channel_route *route, const struct layers *layers)
{
	const struct idem_settings *final = &route->base.settings;
	const struct idem_setting_use use = {.given = &route->given, .final = final, .asks = final->asks};
	size_t start = idem_wire_begin_list(out), count = 0;

	for (const struct idem_idle_rule *rule = idem_idle_rules; rule->name != NULL; rule++) {
		char name[IDEM_OPTION_NAME_SIZE], text[IDEM_MESSAGE_SIZE];
		struct idem_wording words;

		if (!rule->is_idle(&use) || !is_in_last_layer(layers, rule->name))
			continue;
		idem_language_spell_option(layers->language, idem_bytes_of(rule->name), name);
		idem_warning_word(IDEM_WARN_SETTING_IDLE, final->host, idem_bytes_of(name),
		                  idem_bytes_of(rule->detail), &words);
		words.lead = "The option ";
		idem_warning_compose(&words, text);
		idem_wire_write_bytes(out, idem_bytes_of(text));
		count++;
	}
	idem_wire_end_list(out, start, count);
}

/* ---- the replies that stand in for a driver's ---- */

static void
write_stand_in(struct idem_exchange *base, const struct idem_reply *reply)
{
	const struct channel_exchange *exchange = CONTAINER_OF(base, struct channel_exchange, base);

	idem_channel_write_reply(exchange->stand_ins, exchange, *reply);
}

static void
refuse_large_body(struct channel_exchange *exchange)
{
	static const struct idem_field type = {IDEM_BYTES_LITERAL("Content-Type"),
	                                       IDEM_BYTES_LITERAL("text/plain; charset=utf-8")};
	const struct idem_route *route = exchange->base.route;
	struct idem_reply reply = {
		.type = IDEM_REPLY_REPLACE, .code = "body-too-large", .status = 413, .fields = {&type, 1}};
	char name[IDEM_OPTION_NAME_SIZE], text[160];

	idem_language_spell_option(route->language, idem_bytes_of("max_body"), name);
	if (exchange->is_job)
		(void)snprintf(text, sizeof text, "a job's input exceeds %s: pass its hash instead", name);
	else
		(void)snprintf(text, sizeof text, "the request's body is longer than the %lu bytes of %s",
		               (unsigned long)route->settings.max_body, name);
	reply.body = reply.detail = idem_bytes_of(text);
	write_stand_in(&exchange->base, &reply);
}

/* Writes the reply for an exchange that the engine's end cuts off.  job_answers.c words a job's error. */
static void
report_stop(struct channel_exchange *exchange, struct idem_problem problem)
{
	if (exchange->is_job)
		idem_reply_last(&exchange->base, IDEM_HTTP_FAIL, NULL);
	else
		idem_reply_problem(&exchange->base, IDEM_REPLY_FAIL, problem);
}

static void
write_stand_ins(struct idem_writer *out, struct idem_route *route)
{
	struct channel_exchange exchange = {
		.base.route = route, .is_job = route->settings.host == IDEM_HOST_JOB, .stand_ins = out};

	route->reply = write_stand_in;
	idem_exchange_refuse(&exchange.base, IDEM_PROBLEM_STORE_UNAVAILABLE,
	                     "This attempt was not executed, because the store of keys cannot be opened. The "
	                     "service's log says why. Retry later with the same key.");
	report_stop(&exchange, (struct idem_problem){.code = IDEM_PROBLEM_STORE_UNAVAILABLE});
	exchange.base.evidence.sent = true;
	report_stop(&exchange, (struct idem_problem){.code = IDEM_PROBLEM_OUTCOME_UNKNOWN, .status = 502});
	refuse_large_body(&exchange);
}

/* ---- the whole ---- */

/* IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID with a sentence in why. */
static int
describe_route(const struct layers *layers, struct idem_bytes bytes, struct idem_bytes uri,
               struct idem_writer *out, char why[IDEM_MESSAGE_SIZE])
{
	struct idem_driver *no_store = calloc(1, sizeof *no_store);
	char name[IDEM_OPTION_NAME_SIZE];
	struct idem_option_fault fault;
	struct channel_route *route;
	int rc = no_store != NULL ? idem_channel_create_route(no_store, bytes, &fault, &route) : IDEM_E_NOMEM;

	if (rc == IDEM_OK) {
		idem_wire_write_bytes(out, idem_bytes_of(""));
		idem_wire_write_bytes(out, bytes);
		write_values(out, route, uri);
		write_methods(out, &route->base);
		write_counting(out, layers);
		write_idle(out, route, layers);
		write_stand_ins(out, &route->base);
		idem_channel_drop_route(route);
	} else if (rc == IDEM_E_INVALID) {
		idem_language_spell_option(layers->language, idem_bytes_of(fault.name), name);
		(void)snprintf(why, IDEM_MESSAGE_SIZE, "the option %s %.1450s", name, fault.why);
	}
	free(no_store);
	return rc;
}

void
idem_channel_check(enum idem_language language, struct idem_bytes in, struct idem_writer *out)
{
	uint32_t use = idem_wire_read_number(&in);
	struct idem_bytes uri = idem_wire_read_text(&in);
	struct layers layers = {.language = language};
	struct idem_writer route = {0};
	char why[IDEM_MESSAGE_SIZE];
	int rc;

	if (use > IDEM_USE_JOBS_OF_BYTES) {
		out->failed = true;
		return;
	}
	layers.use = (enum idem_use)use;
	rc = idem_channel_merge_layers(in, &layers, &route, why);
	if (rc == IDEM_OK)
		rc = describe_route(&layers, (struct idem_bytes){route.bytes, route.len}, uri, out, why);
	if (rc == IDEM_E_INVALID)
		idem_wire_write_bytes(out, idem_bytes_of(why));
	out->failed |= rc == IDEM_E_NOMEM;
	free(layers.options);
	free(route.bytes);
}

void
idem_channel_check_platform(enum idem_language language, struct idem_bytes in, struct idem_writer *out)
{
	char text[IDEM_MESSAGE_SIZE], spelled[IDEM_MESSAGE_SIZE] = "";
	struct idem_fields variables;
	struct idem_field *all = idem_wire_read_fields(&in, &variables);
	const char *sign;

	if (all == NULL) {
		out->failed = true;
		return;
	}
	sign = idem_platform_find(&variables);
	if (sign != NULL) {
		(void)snprintf(text, sizeof text, "%s is set, so each instance " PRIVATE_STORE_FAULT, sign);
		idem_language_spell(language, text, spelled, sizeof spelled);
	}
	idem_wire_write_bytes(out, idem_bytes_of(spelled));
	free(all);
}
