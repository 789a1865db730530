/*
 * Builds the recommended command from the user's command, the logged options, and the options that rules.c
 * recommends.
 */
#include <ctype.h>
#include <stdlib.h>

#include "io/text.h"
#include "report/report.h"
#include "report/secrets.h"

#define STATUS_PORT 8081
#define NEXT_LINE " \\\n    "

/*
 * The "reason" member of options that come only from the log.  Such options are recognized by comparing this
 * pointer.
 */
static const char observed[] = "As observed.";

static bool
have_same_target(const struct serve_option *one, const struct serve_option *other)
{
	const char *value = value_like(other->value, one->value);
	struct directive set = serve_parse_directive(value), other_set = serve_parse_directive(other->value);

	if (strncmp(one->name, "store", 5) == 0)
		return strncmp(other->name, "store", 5) == 0;
	if (!is(one->name, other->name))
		return false;
	if (names_have("guard route", one->name) || is(value, other->value))
		return is(value, other->value);
	if (!is(one->name, "set") && !is(one->name, "contract"))
		return true;
	return set.level == other_set.level && set.path_len == other_set.path_len &&
	       strncmp(set.path, other_set.path, set.path_len) == 0 &&
	       (is(one->name, "contract") || serve_set_the_same(&set, &other_set) ||
	        (strstr(other_set.value, WITHHELD) != NULL && is(set.name, other_set.name)));
}

const struct options *
report_get_settings(const struct report *report)
{
	return report->written != NULL ? &report->written->options : &report->history.newest->options;
}

void
report_gather_options(struct report *report)
{
	struct options *options = &report->options;
	const struct options *newest = report_get_settings(report);

	options_read_command(options, &report->given);
	report_hide_secrets(report);
	for (const struct serve_option *logged = newest->first; logged != NULL; logged = logged->next) {
		const struct serve_option *given = options->first;

		if (is(logged->name, "config"))
			continue;
		while (given != NULL && given->reason == NULL && !have_same_target(given, logged))
			given = given->next;
		if (given == NULL || given->reason != NULL)
			options_add(options, logged->name, logged->value)->reason = observed;
	}
	report->has_api_words =
		!report->for_nginx && (report->file != NULL || options_set_anywhere(options, "caller route"));
}

static bool
have_same_place(const struct directive *one, const struct directive *other)
{
	return is(one->name, other->name) && one->path_len == other->path_len &&
	       strncmp(one->path, other->path, one->path_len) == 0;
}

/*
 * Counts the user's --set options with the same directive and path as *own.  Different paths can look equal
 * once their secrets are masked.
 */
static size_t
count_alike(const struct report *report, const struct directive *own)
{
	size_t count = 0;

	for (const struct serve_option *each = report->options.first; each != NULL; each = each->next) {
		struct directive set = serve_parse_directive(is(each->name, "set") ? each->value : "");

		count += have_same_place(own, &set);
	}
	return count;
}

static bool
has_traffic(const struct report *report, const struct directive *rule)
{
	for (size_t i = 0; i < report->places.count; i++)
		if (report->places.rows[i]->counts[REQUESTS] > 0 &&
		    strncmp(value_like(rule->path, report->places.rows[i]->names[0]), rule->path,
		            rule->path_len) == 0)
			return true;
	return false;
}

/*
 * Adds a warning about the command, unless it is already listed.  If report->file is set, the user does not
 * need the command, and gets no such warning.
 */
static void
warn_once(struct report *report, const char *warning)
{
	if (report->file == NULL && !words_have(&report->warnings, warning))
		ADD(&report->warnings, "%s", warning);
}

/*
 * Returns the value to recommend for one of the user's --set options, or NULL if a recommended --set replaces
 * that option.  Turns the guard on ("keys observe" becomes "keys") if the log has requests for the option's
 * path.
 */
static const char *
keep_set(struct report *report, const char *text)
{
	struct directive own = serve_parse_directive(text);

	if (strstr(text, "/" WITHHELD) != NULL && count_alike(report, &own) > 1) {
		const char *warning =
			pool_printf("Several of your --set options look like '%s' in the log, so the report "
		                    "cannot tell them apart, and leaves them unchanged. For exact rules, add "
		                    "\"-- idem serve YOUR OPTIONS\".",
		                    text);

		warn_once(report, warning);
		return text;
	}
	for (size_t i = 0; i < report->sets.count; i++) {
		struct directive rule = serve_parse_directive(value_like(text, report->sets.all[i]));

		if (have_same_place(&own, &rule)) {
			const char *warning = pool_printf("Your --set '%s' is replaced by '%s'.", text,
			                                  report->sets.all[i]);

			if (!is(own.value, rule.value))
				warn_once(report, warning);
			return NULL;
		}
	}
	return is(own.name, "idempotency") && is(own.value, "keys observe") && has_traffic(report, &own)
	               ? pool_copy(text, strlen(text) - strlen(" observe"))
	               : text;
}

static const char *
choose_status_address(const struct options *options)
{
	for (int port = STATUS_PORT;; port++) {
		const char *number = pool_printf("%d", port);
		const struct serve_option *user = options->first;

		while (user != NULL && strstr(user->value, number) == NULL)
			user = user->next;
		if (user == NULL)
			return pool_printf("127.0.0.1:%s", number);
	}
}

static bool
is_replaced_route(const struct report *report, const char *value)
{
	for (const struct serve_option *rule = report->route_rules.first; rule != NULL; rule = rule->next)
		if (rule->replaces != NULL && is(rule->replaces->value, value))
			return true;
	return false;
}

static struct options
keep_options(struct report *report)
{
	struct options kept = {0};

	for (const struct serve_option *each = report->options.first; each != NULL; each = each->next) {
		const char *value = is(each->name, "set") ? keep_set(report, each->value) : each->value;

		if (value != NULL && !is(each->name, "observe") && !is_replaced_route(report, value))
			options_add(&kept, each->name, value)->reason = each->reason;
	}
	if (options_find(&kept, "log-format") == NULL)
		options_add(&kept, "log-format", "json")->reason = "The log that \"idem report\" reads.";
	if (options_find(&kept, "status") == NULL)
		options_add(&kept, "status", choose_status_address(&kept))->reason =
			"The status page and the metrics, for this machine only.";
	return kept;
}

/*
 * Quotes text for the shell.  Each secret becomes a variable, and the shell refuses the command if that
 * variable is not set.
 */
static const char *
write_word(struct report *report, const char *text, unsigned *variables)
{
	const char *shown = without_secrets(text), *rest = shown, *mark, *word = "", *names = "";
	const char *cure = "Put the real text back when you copy the directives.";

	if (strstr(shown, WITHHELD) == NULL)
		return shell_word(text);
	for (; (mark = strstr(rest, WITHHELD)) != NULL; rest = mark + strlen(WITHHELD)) {
		const char *known = mark > rest ? shell_word(pool_copy(rest, (size_t)(mark - rest))) : "";

		word = pool_printf("%s%s\"${VALUE_%u:?}\"", word, known, ++*variables);
		names = pool_printf("%s%sVALUE_%u", names, rest > shown ? " and " : "", *variables);
	}
	if (!report->for_nginx)
		cure = pool_printf("Put the real text into the variable %s before you run the command.",
		                   names);
	warn_once(report, pool_printf("In %s, " WITHHELD " stands for a text that may be secret. %s",
	                              shell_word(shown), cure));
	return pool_printf("%s%s", word, *rest != '\0' ? shell_word(rest) : "");
}

static const char *
write_flag(struct report *report, const struct serve_option *option, unsigned *variables)
{
	char *variable;

	if (!is(option->value, WITHHELD))
		return pool_printf("--%s %s", option->name, write_word(report, option->value, variables));
	variable = pool_printf("IDEM_SERVE_%s", option->name);
	for (char *p = variable; *p != '\0'; p++)
		*p = (char)(*p == '-' ? '_' : toupper((uint8_t)*p));
	warn_once(report, pool_printf("The log leaves out the value of %s, which may be secret. Put it into "
	                              "the variable %s before you "
	                              "run the command.",
	                              option_as_flag(option), variable));
	return pool_printf("--%s \"${%s:?}\"", option->name, variable);
}

static void
append(char **command, const char *before, const char *text)
{
	if (!set_text(command, "%s%s%s", *command != NULL ? *command : " ", before, text))
		exit_without_memory();
}

static void
append_given(struct report *report, char **command, unsigned *variables)
{
	const struct words *given = &report->given;

	for (size_t i = 0; i < given->count; i++) {
		const char *word = given->all[i], *next = i + 1 < given->count ? given->all[i + 1] : "",
			   *set = NULL;

		if (is(word, "--observe"))
			i += is(next, "on") || is(next, "off");
		else if (is(word, "--route") && is_replaced_route(report, next))
			i++;
		else if (strncmp(word, "--route=", 8) == 0 && is_replaced_route(report, word + 8))
			continue;
		else if (is(word, "--set") && !is(next, ""))
			set = keep_set(report, given->all[++i]);
		else if (strncmp(word, "--set=", 6) == 0)
			set = keep_set(report, word + 6);
		else if (strncmp(word, "--observe=", 10) != 0)
			append(command, " ", write_word(report, word, variables));
		if (set != NULL)
			append(command, " --set ", write_word(report, set, variables));
	}
}

static char *
append_rules(struct report *report, char *command, unsigned variables)
{
	append(&command, command != NULL && strchr(command, '\n') != NULL ? NEXT_LINE : " ", "--observe off");
	for (size_t i = 0; i < report->sets.count; i++)
		append(&command, NEXT_LINE "--set ", write_word(report, report->sets.all[i], &variables));
	for (const struct serve_option *rule = report->route_rules.first; rule != NULL; rule = rule->next)
		append(&command, NEXT_LINE, write_flag(report, rule, &variables));
	return command;
}

void
report_write_commands(struct report *report)
{
	bool is_given = report->given.count > 0;
	/* With --config, add no logged options: they would override the user's changes in that file. */
	bool has_file = options_find(&report->options, "config") != NULL;
	unsigned variables = 0;
	char *whole = NULL;

	if (is_given)
		append_given(report, &whole, &variables);
	else if (report->options.first != NULL)
		append(&whole, " ", "idem serve");
	if (has_file)
		warn_once(report, "The report does not read your --config file. To see every option that the "
		                  "log shows, run the report without \"-- COMMAND\".");
	report->options = keep_options(report);
	for (const struct serve_option *each = report->options.first;
	     whole != NULL && !has_file && each != NULL; each = each->next)
		if (is_given && each->reason == observed && option_is_withheld(each))
			ADD(&report->warnings,
			    "The gateway also ran with %s. Add that option to the command, unless it comes "
			    "from the environment.",
			    option_as_flag(each));
		else if (!is_given || each->reason == observed)
			append(&whole, NEXT_LINE, write_flag(report, each, &variables));
	report->whole_command = whole != NULL ? append_rules(report, whole, variables) : NULL;
	report->command = is_given ? report->whole_command : append_rules(report, NULL, variables);
}
