/* Writes the recommendation as a file for idem serve --config. */
#include <errno.h>
#include <unistd.h>

#include "io/message.h"
#include "report/layout.h"
#include "report/report.h"

static void
put_comment(FILE *out, const char *text)
{
	put_wrapped(out, "# ", "# ", text);
}

static void
put_option(FILE *out, const char *before, const char *name, const char *value)
{
	if (names_have("caller former-caller route", name) || serve_is_plain_setting(name)) {
		(void)fprintf(out, "%s%s\n", before,
		              option_as_line(&(struct serve_option){.name = name, .value = value}));
		return;
	}
	(void)fprintf(out, "%s%s ", before, name);
	if (strpbrk(value, " \"'#;\\") != NULL || value[0] == '=')
		put_quoted(out, value, strlen(value));
	else
		(void)fputs(value, out);
	(void)fputc('\n', out);
}

static void
put_options(FILE *out, const struct report *report)
{
	const char *last_reason = "";

	for (const struct serve_option *each = report->options.first; each != NULL; each = each->next) {
		if (is(each->name, "config"))
			continue;
		if (each->reason != last_reason)
			(void)fprintf(out, "\n# %s\n",
			              each->reason != NULL ? each->reason : "From your command.");
		last_reason = each->reason;
		/*
		 * If the log withholds the value, write only the name.  The gateway then refuses to start
		 * until the user completes the line.
		 */
		if (option_is_withheld(each)) {
			put_comment(
				out,
				pool_printf(
					"The log leaves out the value of %s, which may be secret. Complete "
					"this line, or delete it if the environment has the value.",
					option_as_flag(each)));
			(void)fprintf(out, "%s\n", each->name);
			say("complete the line \"%s\" in the new file: its value may be secret, so it is not "
			    "logged",
			    each->name);
		} else if (report->has_api_words) {
			(void)fprintf(out, "%s\n", option_as_line(each));
		} else {
			put_option(out, "", each->name, each->value);
		}
	}
}

static void
put_all(FILE *out, const struct report *report, bool observes)
{
	put_comment(out, pool_printf("For \"idem serve --config FILE\". Written by \"idem report\" from %s "
	                             "between %s and %s.",
	                             count_of(report->counts[REQUESTS], "request"), date_of(report->first),
	                             date_of(report->last)));
	for (const struct decision *each = report->decisions; each != NULL; each = each->next) {
		(void)fputc('\n', out);
		put_comment(out, pool_printf("NOT READY: %s. %s", each->title, each->text));
		if (each->risk != NULL)
			put_comment(out, each->risk);
		for (const struct serve_option *option = each->options.first; option != NULL;
		     option = option->next)
			put_option(out, "#", option->name, option->value);
	}
	(void)fputs(observes ? "\n# The guard stays off. Decide the points above, observe again, and read "
	                       "the new report.\nobserve on\n"
	                     : "\n# The guard is on.\nobserve off\n",
	            out);
	put_options(out, report);
	if (report->unguarded.count + report->sets.count > 0)
		(void)fputs("\n# What stays unguarded, so that today's clients keep working:\n", out);
	for (size_t i = 0; i < report->unguarded.count; i++)
		put_wrapped(out, "# * ", "#   ", report->unguarded.all[i]);
	for (size_t i = 0; i < report->sets.count; i++) {
		bool guards = is(serve_parse_directive(report->sets.all[i]).value, "keys");

		put_option(out, observes && guards ? "#" : "", "set", report->sets.all[i]);
	}
	for (const struct serve_option *rule = report->route_rules.first; rule != NULL; rule = rule->next)
		put_option(out, "", rule->name, rule->value);
}

bool
report_write_config(const struct report *report, const char *path)
{
	/* A guard that is on already is never switched off. */
	bool observes = report->decisions != NULL && !report->history.newest->guards, good;
	FILE *out;

	if (report->command == NULL || options_find(&report->options, "upstream") == NULL) {
		say("%s is not written, because %s", path,
		    report->command == NULL
		            ? "no request was observed"
		            : "the log lacks the gateway's options: add \"-- idem serve YOUR OPTIONS\"");
		return false;
	}
	out = fopen(path, "wx");
	if (out == NULL) {
		say("%s: %s%s", path, strerror(errno),
		    errno == EEXIST ? ": remove it, or choose another name" : "");
		return false;
	}
	put_all(out, report, observes);
	good = ferror(out) == 0;
	if (fclose(out) != 0 || !good) {
		say("%s: %s", path, strerror(errno));
		(void)unlink(path);
		return false;
	}
	say("wrote %s%s; run it with: idem serve --config %s", path,
	    observes ? ", which still only observes, because the report has open decisions" : "",
	    shell_word(path));
	return true;
}
