/* The report as JSON. */
#include "base/utf8.h"
#include "io/show.h"
#include "report/report.h"

static void
set(json_t *object, const char *name, json_t *value)
{
	if ((name != NULL ? json_object_set_new(object, name, value)
	                  : json_array_append_new(object, value)) != 0)
		exit_without_memory();
}

/*
 * Makes a JSON string, and repairs invalid UTF-8, because the user's file names and options may be in any
 * encoding.
 */
static json_t *
text_json(const char *text)
{
	char *copy = pool_printf("%s", text);

	idem_utf8_repair((uint8_t *)copy, strlen(copy));
	return json_string(copy);
}

static json_t *
list_json(const struct words *words)
{
	json_t *list = json_array();

	for (size_t i = 0; i < words->count; i++)
		set(list, NULL, text_json(words->all[i]));
	return list;
}

static json_t *
counts_json(const uint64_t *counts)
{
	static const struct {
		enum fact fact;
		bool of_duplicates;
		const char *name;
	} members[] = {
		{REQUESTS, false, "requests"},
		{WITH_KEY, false, "with_key"},
		{REUSED, false, "keys_reused"},
		{RENEWED, false, "credential_changed"},
		{REFUSED, false, "refused"},
		{DOUBTS, false, "in_doubt"},
		{NEW_CALLER, false, "caller_changed"},
		{OUTSIDE, false, "keys_unguarded"},
		{OBSERVED, false, "observed"},
		{GUARDED, false, "guarded"},
		{OTHER_HOST, false, "other_host"},
		{HARMLESS, false, "harmless_repeats"},
		{KEYED, true, "keyed"},
		{KEYLESS, true, "keyless"},
		{PREVENTED, true, "prevented"},
		{NEW_KEY, true, "new_key"},
		{RECOGNISED, true, "recognised"},
		{LATE, true, "late"},
		{DOUBLED, true, "executed"},
		{RECOVERED, true, "recovered"},
		{BLOCKED, true, "blocked"},
		{WOULD_ASK, true, "would_ask"},
		{RESUBMIT, true, "double_submits"},
		{UNSTOPPABLE, true, "double_submits_missed"},
		{RESUMED, true, "resumed"},
	};
	json_t *object = json_object(), *duplicates = json_object();

	for (size_t i = 0; i < sizeof members / sizeof *members; i++)
		set(members[i].of_duplicates ? duplicates : object, members[i].name,
		    json_integer((json_int_t)counts[members[i].fact]));
	set(object, "duplicates", duplicates);
	return object;
}

static json_t *
table_json(const struct table *table, bool all_counts, const char *first, const char *second,
           const char *third)
{
	const char *names[] = {first, second, third, NULL};
	json_t *list = json_array();

	for (size_t i = 0; i < table->count; i++) {
		const struct row *row = table->rows[i];
		json_t *object = all_counts
		                         ? counts_json(row->counts)
		                         : json_pack("{sI}", "requests", (json_int_t)row->counts[REQUESTS]);

		for (int j = 0; names[j] != NULL; j++)
			set(object, names[j], json_string(row->names[j]));
		set(list, NULL, object);
	}
	return list;
}

static json_t *
evidence_json(const struct table *routes)
{
	json_t *list = table_json(routes, true, "route", NULL, NULL);

	for (size_t i = 0; i < routes->count; i++) {
		const struct route_log *log = routes->rows[i]->data;
		json_t *route = json_array_get(list, i), *statuses = json_object();

		for (const struct status_count *each = log->statuses; each != NULL; each = each->next)
			set(statuses, pool_printf("%u", each->status), json_integer((json_int_t)each->count));
		set(route, "statuses", statuses);
		set(route, "failed", json_integer((json_int_t)log->failures));
		set(route, "mode", json_string(log->mode));
	}
	return list;
}

static json_t *
unknowns_json(const struct unknown *unknowns)
{
	json_t *list = json_array();

	for (const struct unknown *each = unknowns; each != NULL; each = each->next)
		set(list, NULL, json_pack("{ssso}", "code", each->code, "text", text_json(each->text)));
	return list;
}

static json_t *
file_json(const struct report *report)
{
	if (report->written == NULL)
		return json_null();
	return json_pack("{sososo}", "path", text_json(report->file), "only_in_log",
	                 list_json(&report->difference.removed), "only_in_file",
	                 list_json(&report->difference.added));
}

static json_t *
examples_json(const struct examples *examples)
{
	json_t *list = json_array();

	for (size_t i = 0; i < examples->count; i++) {
		const struct example *one = examples->all[i];

		set(list, NULL,
		    json_pack("{ssss?ssssssssssssss}", "time", date_of(one->second), "repeats",
		              one->earlier != 0 ? date_of(one->earlier) : NULL, "request", one->request,
		              "status", one->status, "code", one->code, "address", one->address, "client",
		              one->agent, "trace", one->trace, "label", one->label));
	}
	return list;
}

static json_t *
lines_json(const struct options *options)
{
	json_t *removed = json_array(), *added = json_array();

	for (const struct serve_option *each = options->first; each != NULL; each = each->next) {
		if (each->replaces != NULL)
			set(removed, NULL, text_json(option_as_line(each->replaces)));
		set(added, NULL, text_json(option_as_line(each)));
	}
	return json_pack("{soso}", "remove", removed, "add", added);
}

static json_t *
decisions_json(const struct decision *decisions)
{
	json_t *list = json_array();

	for (const struct decision *each = decisions; each != NULL; each = each->next) {
		json_t *words = json_array();

		for (const struct serve_option *option = each->options.first; option != NULL;
		     option = option->next) {
			set(words, NULL, text_json(pool_printf("--%s", option->name)));
			set(words, NULL, text_json(option->value));
		}
		set(list, NULL,
		    json_pack("{sssososs?sososo}", "code", each->code, "title", text_json(each->title),
		              "text", text_json(each->text), "risk", each->risk, "options", words, "lines",
		              lines_json(&each->options), "examples", examples_json(&each->examples)));
	}
	return list;
}

static json_t *
command_json(const char *command)
{
	return command != NULL ? text_json(command + strspn(command, " ")) : json_null();
}

bool
report_print_json(const struct report *report)
{
	json_t *all = counts_json(report->counts);

	set(all, "ready", json_boolean(report->decisions == NULL));
	set(all, "decisions", decisions_json(report->decisions));
	set(all, "offers", decisions_json(report->offer));
	set(all, "from", json_string(date_of(report->first)));
	set(all, "to", json_string(date_of(report->last)));
	set(all, "window_seconds", json_integer(report->window_s));
	set(all, "approximate", json_boolean(report->forgot_keys || report->forgot_requests));
	set(all, "lines",
	    json_pack("{sIsIsIsI}", "total", (json_int_t)report->lines, "skipped",
	              (json_int_t)report->skipped, "repeated", (json_int_t)report->repeated, "reads",
	              (json_int_t)report->reads));
	set(all, "check_requests", json_integer((json_int_t)report->checks));
	set(all, "routes", table_json(&report->routes, true, "route", NULL, NULL));
	set(all, "evidence", evidence_json(&report->evidence));
	set(all, "not_shown", unknowns_json(report->unknowns));
	set(all, "check_command", command_json(report->check));
	set(all, "file", file_json(report));
	set(all, "clients", table_json(&report->clients, true, "client", "auth", NULL));
	set(all, "callers", table_json(&report->callers, true, "address", "caller", "client"));
	set(all, "refusals", table_json(&report->refusals, false, "code", "route", "client"));
	set(all, "unguarded_keys", table_json(&report->outside, false, "route", "client", NULL));
	set(all, "doubts", table_json(&report->doubts, false, "cause", "route", "client"));
	set(all, "examples",
	    json_pack("{sososo}", "executed", examples_json(&report->doubled), "keyless",
	              examples_json(&report->probably_doubled), "refused", examples_json(&report->refused)));
	set(all, "warnings", list_json(&report->warnings));
	for (size_t i = 0; i < report->retold.count; i++)
		set(json_object_get(all, "warnings"), NULL, text_json(report->retold.all[i]));
	if (report->file_note != NULL)
		set(json_object_get(all, "warnings"), NULL, text_json(report->file_note));
	set(all, "recommendation",
	    report->command == NULL
	            ? json_null()
	            : json_pack("{sososIsososIsIso}", "command", command_json(report->command),
	                        "whole_command", command_json(report->whole_command), "refuses",
	                        (json_int_t)report->refuses, "set", list_json(&report->sets), "directives",
	                        list_json(&report->directives), "guards", (json_int_t)report->keys_guarded,
	                        "prevents", (json_int_t)report->preventable, "unguarded",
	                        list_json(&report->unguarded)));
	if (report->command != NULL && report->file != NULL)
		set(json_object_get(all, "recommendation"), "lines",
		    json_pack("{sososo}", "file", text_json(report->file), "remove",
		              list_json(&report->removed_lines), "add", list_json(&report->added_lines)));
	return show_json(all);
}
