/* The report for people, as text or as a page: first the verdict, then the evidence, and last the command. */
#include <stdlib.h>

#include "io/text.h"
#include "report/layout.h"
#include "report/report.h"

#define NAME_WIDTH 40

static const char report_head[] = {
#embed "head.html" suffix(, 0)
};

static const char *
shorten(const char *name)
{
	return layout_is_html || strlen(name) <= NAME_WIDTH
	               ? name
	               : pool_printf("%.18s...%s", name, strchr(name, '\0') - 19);
}

/* Returns "2026-03-01 14:05:09". */
static const char *
show_second(uint32_t second)
{
	const char *date = date_of(second);

	return pool_printf("%.10s %.8s", date, date + 11);
}

/* Returns the label without the method and path.  The default label has those after the key. */
static const char *
show_label(const struct example *example)
{
	const char *request = strstr(example->label, pool_printf(" %s", example->request));

	return request != NULL ? pool_copy(example->label, (size_t)(request - example->label))
	                       : example->label;
}

static void
print_examples(const char *indent, const struct examples *examples, bool with_code)
{
	static const char *const headings[] = {"time (UTC)", "earlier try", "request",      "status",
	                                       "refused as", "from",        "key or label", "trace id"};
	struct grid grid = {pool_alloc((examples->count + 1) * sizeof *grid.cells), examples->count + 1,
	                    COLUMNS_MAX};

	for (size_t i = 0; i < examples->count; i++) {
		const struct example *one = examples->all[i];
		const char *cells[] = {show_second(one->second),
		                       one->earlier != 0 ? show_second(one->earlier) + 11 : "",
		                       one->request,
		                       one->status,
		                       with_code ? one->code : "",
		                       one->address,
		                       show_label(one),
		                       one->trace};

		for (size_t column = 0; column < sizeof cells / sizeof *cells; column++) {
			grid.cells[i + 1][column] = is(cells[column], "") ? "-" : cells[column];
			if (!is(cells[column], ""))
				grid.cells[0][column] = headings[column];
		}
	}
	if (examples->count > 0)
		put_grid(indent, &grid);
}

/* Looks only at the newest settings, because earlier lines of the log may be from the dry run. */
static bool
is_guarding(const struct report *report)
{
	const struct settings *newest = report->history.newest;
	const char *observe = options_find(&newest->options, "observe");

	if (newest->options.first == NULL)
		return newest->guards;
	return newest->guards || observe == NULL || is(observe, "off");
}

static const char *
name_next_step(const struct report *report)
{
	size_t lines = report->added_lines.count;

	if (report->file == NULL)
		return "Ready: the command at the end switches the guard on";
	if (lines == 0 && !is_guarding(report))
		return "Ready: the file needs no change, but the log shows no guarded request yet";
	if (lines == 0)
		return "Ready: the guard is on, and the file needs no change";
	return pool_printf("Ready: change %s of the file, as shown at the end", count_of(lines, "line"));
}

static void
print_verdict(const struct report *report)
{
	size_t open = 0;

	for (const struct decision *each = report->decisions; each != NULL; each = each->next)
		open++;
	put_markup(open > 0 ? "<header class=open><h1>" : "<header class=ready><h1>", "");
	put_text(open > 0 ? pool_printf("Not ready: %s %s open", count_of(open, "decision"),
	                                open == 1 ? "is" : "are")
	                  : name_next_step(report));
	put_markup("</h1>\n", ".\n");
	if (report->file_note != NULL)
		put_paragraph("", report->file_note);
	put_paragraph("",
	              pool_printf("%s from %s to %s UTC: %s observed, %s guarded.",
	                          count_of(report->counts[REQUESTS], "request"), show_second(report->first),
	                          show_second(report->last), count_of(report->counts[OBSERVED], NULL),
	                          count_of(report->counts[GUARDED], NULL)));
	if (open == 0)
		put_paragraph("", "\"Ready\" means that this log shows no problem. What it could not show is "
		                  "listed below.");
	put_markup("</header>\n", "");
}

static void
print_figure(uint64_t count, const char *colour, const char *one, const char *many, const char *meaning)
{
	put_markup(pool_printf("<div><b style='color: var(--%s)'>", count > 0 ? colour : "soft"), "");
	put_text(pool_printf("%*s", layout_is_html ? 0 : 10, count_of(count, NULL)));
	put_markup("</b> ", " ");
	put_text(count == 1 ? one : many);
	put_markup("<small>", ": ");
	put_text(meaning);
	put_markup("</small></div>\n", "\n");
}

static void
print_figures(const struct report *report)
{
	put_markup("<div class=figures>", "\n");
	print_figure(report->counts[DOUBLED], "red", "double execution", "double executions",
	             "retries that reached the API again with the same key");
	print_figure(
		report->counts[KEYLESS], "amber", "probable one", "probable ones",
		pool_printf("equal requests within %" PRIu32 " s, without a common key", report->window_s));
	if (report->counts[GUARDED] > 0)
		print_figure(report->counts[AVERTED], "green", "prevented one", "prevented ones",
		             "retries that the guard kept from the API");
	if (report->counts[BLOCKED] > 0)
		print_figure(report->counts[BLOCKED], "amber", "retry in doubt", "retries in doubt",
		             "a guard blocks these until it learns whether the first try ran");
	print_figure(report->refuses, "ink", "refusal", "refusals",
	             "logged requests that the recommended gateway would refuse");
	put_markup("</div>\n", "");
}

/* Formats a suggested option.  If it replaces another option, a line "# instead of: ..." may come first. */
static const char *
show_option(const struct report *report, const struct serve_option *option)
{
	const char *(*show)(const struct serve_option *option) =
		report->file != NULL ? option_as_line : option_as_flag;

	if (report->for_nginx)
		return option_as_directive(option);
	if (option->replaces == NULL)
		return show(option);
	return pool_printf("# instead of: %s\n%s", show(option->replaces), show(option));
}

static const char *
show_options(const struct report *report, const struct decision *decision)
{
	const char *lines = "";

	for (const struct serve_option *each = decision->options.first; each != NULL; each = each->next)
		lines = pool_printf("%s%s\n", lines, show_option(report, each));
	return lines;
}

static void
print_offer(const struct report *report)
{
	if (report->offer == NULL)
		return;
	put_heading(pool_printf("Optional: %s", report->offer->title));
	put_paragraph("  ", report->offer->text);
	put_code("      ", show_options(report, report->offer));
}

static void
print_decisions(const struct report *report)
{
	size_t number = 0;

	if (report->decisions == NULL)
		return;
	put_heading(is_guarding(report) ? "Open decisions" : "Decide before you switch the guard on");
	for (const struct decision *each = report->decisions; each != NULL; each = each->next) {
		const char *code = each->sample != NULL ? each->sample : show_options(report, each);

		put_markup("<article><h3>", "\n  ");
		put_text(pool_printf("%zu. %s", ++number, each->title));
		put_markup(" <small>", " [");
		put_text(each->code);
		put_markup("</small></h3>\n", "]\n");
		put_paragraph("     ", each->text);
		if (each->risk != NULL) {
			put_paragraph("     ", "The safe choice changes no setting. Give the report:");
			put_code("         ", pool_printf("--accept %s", each->code));
			put_paragraph("     ", each->risk);
		}
		if (!is(code, ""))
			put_code("         ", code);
		if (each->examples.count > 0)
			put_markup("<details><summary>Examples</summary>", "");
		print_examples("   ", &each->examples, false);
		put_markup(each->examples.count > 0 ? "</details></article>\n" : "</article>\n", "");
	}
	put_markup("", "\n");
	put_paragraph("  ",
	              pool_printf("Then %s with the new settings%s. To leave a point as it is, pass its "
	                          "code to the report with --accept.",
	                          report->file != NULL  ? "run \"idem reload\", and let requests pass"
	                          : is_guarding(report) ? "run the gateway again"
	                                                : "observe again",
	                          report->history.newest->options.first != NULL
	                                  ? "; the same log will do. If you changed your API or "
	                                    "clients instead, pass --since to the report"
	                                  : ", and pass --since to the report"));
}

static void
print_requests(const char *title, const struct examples *examples, bool with_code, uint64_t total)
{
	if (examples->count == 0)
		return;
	open_details(title);
	print_examples("", examples, with_code);
	if (examples->count < total)
		put_paragraph("  ", pool_printf("and %s more, which only the log has",
		                                count_of(total - examples->count, NULL)));
	close_details();
}

static void
print_list(const char *title, const struct words *list)
{
	if (list->count == 0)
		return;
	put_heading(title);
	put_markup("<ul>", "");
	for (size_t i = 0; i < list->count; i++) {
		put_markup("<li>", "");
		put_paragraph("  * ", list->all[i]);
	}
	put_markup("</ul>\n", "");
}

static const char *
show_count(uint64_t count)
{
	return count > 0 ? count_of(count, NULL) : "-";
}

static size_t
count_shown(const struct table *table)
{
	size_t limit = layout_is_html ? 100 : 10;

	return table->count < limit ? table->count : limit;
}

static void
print_rest(const struct table *table)
{
	if (count_shown(table) < table->count)
		put_paragraph("  ", pool_printf("and %s more, which --json lists",
		                                count_of(table->count - count_shown(table), NULL)));
}

/* Rounds down, so that 100% means all. */
static const char *
show_share(uint64_t part, uint64_t all)
{
	return part > 0 && part * 100 < all ? "<1%" : pool_printf("%" PRIu64 "%%", part * 100 / all);
}

/* The evidence for the verdict. */
static void
print_routes(const struct table *routes)
{
	static const char *const headings[] = {"route",    "guard",   "statuses", "requests",
	                                       "with key", "retries", "failed"};
	size_t shown = count_shown(routes);
	struct grid grid = {pool_alloc((shown + 1) * sizeof *grid.cells), shown + 1, 3};

	if (shown == 0)
		return;
	memcpy(grid.cells[0], headings, sizeof headings);
	for (size_t i = 0; i < shown; i++) {
		const struct row *row = routes->rows[i];
		const struct route_log *log = row->data;
		const char *cells[] = {shorten(row->names[0]),
		                       is(log->mode, "guarded") ? "on"
		                       : is(log->mode, "off")   ? "none"
		                                                : "dry run",
		                       list_statuses(log),
		                       count_of(row->counts[REQUESTS], NULL),
		                       show_share(row->counts[WITH_KEY], row->counts[REQUESTS]),
		                       count_of(row->counts[KEYED] + row->counts[RESUBMIT], NULL),
		                       show_count(log->failures)};

		memcpy(grid.cells[i + 1], cells, sizeof cells);
	}
	put_heading("What the log shows");
	put_markup("<div class=evidence>", "");
	put_grid("", &grid);
	put_markup("</div>\n", "");
	print_rest(routes);
}

static void
print_unknowns(const struct report *report)
{
	if (report->unknowns == NULL)
		return;
	put_heading("What the log could not show");
	put_markup("<ul>", "");
	for (const struct unknown *each = report->unknowns; each != NULL; each = each->next) {
		put_markup("<li>", "");
		put_paragraph("  * ", each->text);
	}
	put_markup("</ul>\n", "");
	if (report->check == NULL)
		return;
	put_markup("", "\n");
	put_paragraph("  ", pool_printf("%s retries, callers and effects with real requests, for each route:",
	                                is_guarding(report) ? "Test" : "Once the guard is on, test"));
	put_code("      ", report->check);
	put_paragraph("  ",
	              "The .txt files have the credential headers of two test users of one account, and "
	              "body.json a valid body. COUNT is a command that prints the number of effects. "
	              "Replace any other capitals in the address too.");
}

/* Shows the rows' names, and each count that any of them has. */
static void
print_table(const char *title, const struct table *table, const char *first, const char *second,
            const char *third)
{
	static const struct {
		enum fact fact;
		const char *heading;
	} counts[] = {{REQUESTS, "requests"},      {WITH_KEY, "sent a key"}, {DOUBLED, "ran twice"},
	              {KEYLESS, "probably twice"}, {AVERTED, "prevented"},   {REUSED, "reused a key"},
	              {RENEWED, "new credential"}, {DOUBTS, "in doubt"},     {BLOCKED, "blocked"}};
	size_t shown = count_shown(table);
	struct grid grid = {pool_alloc((shown + 1) * sizeof *grid.cells), shown + 1, 3};

	if (shown == 0)
		return;
	grid.cells[0][0] = first;
	grid.cells[0][1] = second;
	grid.cells[0][2] = third;
	for (size_t row = 0; row < shown; row++) {
		for (size_t i = 0; i < 3; i++)
			grid.cells[row + 1][i] = shorten(table->rows[row]->names[i]);
		for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
			uint64_t count = table->rows[row]->counts[counts[i].fact];

			grid.cells[row + 1][3 + i] = show_count(count);
			if (count > 0)
				grid.cells[0][3 + i] = counts[i].heading;
		}
	}
	open_details(title);
	put_grid("", &grid);
	print_rest(table);
	close_details();
}

static void
print_command(const char *instruction, const char *command)
{
	put_paragraph("  ", instruction);
	put_markup("<pre>", "\n");
	put_text(command);
	put_markup("</pre>\n", "\n");
}

static void
print_lines(const char *instruction, const struct words *lines)
{
	const char *text = "";

	if (lines->count == 0)
		return;
	for (size_t i = 0; i < lines->count; i++)
		text = pool_printf("%s\n    %s", text, lines->all[i]);
	print_command(instruction, text + 1);
	put_markup("", "\n");
}

/*
 * Returns the words that introduce the suggested edits to the configuration file.  The edits settle only the
 * decision "keys-missing", so the wording depends on which decisions are open.
 */
static const char *
introduce_changes(const struct report *report)
{
	if (report->decisions == NULL)
		return "Edit";
	if (!report_has_open(report, "keys-missing"))
		return "If you accept all of that as it is, edit";
	if (report->decisions->next != NULL)
		return "Settle the other decisions too. To keep keys optional, edit";
	return "To keep keys optional, edit";
}

static void
print_changes(const struct report *report)
{
	if (report->is_outdated && report->decisions != NULL && !report_has_open(report, "keys-missing")) {
		put_paragraph("  ", "Your reload may have settled these decisions. Run the report again when "
		                    "the gateway has served some requests.");
		return;
	}
	if (report->added_lines.count == 0 && report->decisions != NULL) {
		put_paragraph("  ", "Settle the decisions at the top first. Each says what to change.");
		return;
	}
	if (report->added_lines.count == 0) {
		put_paragraph("  ", pool_printf("That needs no change in %s.", report->file));
		return;
	}
	put_paragraph("  ", pool_printf("%s %s.", introduce_changes(report), report->file));
	print_lines("Replace", &report->removed_lines);
	print_lines(report->removed_lines.count > 0 ? "with" : "Add", &report->added_lines);
	put_paragraph("  ",
	              "Then run \"idem reload\" on each gateway. A flag or a variable overrides the file.");
}

static void
print_recommendation(const struct report *report)
{
	char *directives = NULL;

	put_heading(report->decisions != NULL ? "Recommendation (not ready: see the decisions at the top)"
	                                      : "Recommendation");
	put_paragraph("  ", report->effect);
	if (report->command == NULL)
		return;
	if (report->for_nginx) {
		for (size_t i = 0; i < report->directives.count; i++)
			if (!set_text(&directives, "%s%s  %s", i > 0 ? directives : "", i > 0 ? "\n" : "",
			              report->directives.all[i]))
				exit_without_memory();
		print_command("Set these directives, with your store's name for \"keys\". Start each new "
		              "location as a copy of the one that serves its path now:",
		              directives != NULL ? directives : "");
		free(directives);
	} else if (report->file != NULL) {
		print_changes(report);
	} else if (report->whole_command == NULL) {
		print_command("Give idem serve these options in place of \"--observe\" (for the whole "
		              "command, add \"-- idem serve YOUR OPTIONS\" to idem report):",
		              report->command);
	} else {
		print_command(report->decisions != NULL
		                      ? "If you accept all of that as it is, run:"
		                      : "Run this, or save it with \"idem report --write-config FILE\":",
		              report->whole_command);
	}
}

/* Tells whether the decision about blocked retries already says all that this table has. */
static bool
is_told_by_decision(const struct report *report, const struct table *table)
{
	return report_has_open(report, "retries-blocked") && table->count == 1 &&
	       (table == &report->doubts || is(table->rows[0]->names[0], "outcome-unknown"));
}

static void
print_details(const struct report *report)
{
	print_requests("Double executions to look up in your API's log", &report->doubled, false,
	               report->counts[DOUBLED]);
	print_requests("Probable ones, which may also be intended", &report->probably_doubled, false,
	               report->counts[KEYLESS]);
	print_table("Routes", &report->routes, "route", NULL, NULL);
	print_table("Clients", &report->clients, "user agent", "credential", NULL);
	if (!is_told_by_decision(report, &report->refusals))
		print_table(report->counts[OBSERVED] > 0
		                    ? "Who would be refused without the recommended rules"
		                    : "Who was refused",
		            &report->refusals, "code", "route", "client");
	print_requests("Requests that would still be refused", &report->refused, true, report->refuses);
	print_table("Keys on unguarded paths or methods", &report->outside, "route", "client", NULL);
	if (!is_told_by_decision(report, &report->doubts))
		print_table("Requests whose outcome is unknown", &report->doubts, "cause", "route", "client");
	open_details("Not counted as duplicates");
	put_paragraph("  ",
	              pool_printf("%s (GET, HEAD, OPTIONS), %s of a query or of a part of an upload, %s, %s.",
	                          count_of(report->reads, "read"),
	                          count_of(report->counts[HARMLESS], "repeat"),
	                          count_of(report->repeated, "repeated line"),
	                          count_of(report->skipped + report->earlier, "other line")));
	if (report->checks > 0)
		put_paragraph("  ", pool_printf("The report also leaves out %s of \"idem check\".",
		                                count_of(report->checks, "request")));
	close_details();
}

void
report_print(const struct report *report, bool as_html)
{
	layout_is_html = as_html;
	put_markup(report_head, "");
	print_verdict(report);
	print_figures(report);
	print_decisions(report);
	print_offer(report);
	print_routes(&report->evidence);
	print_unknowns(report);
	if (as_html)
		report_plot(report);
	put_markup("<h2>Details</h2>\n", "");
	print_details(report);
	print_list("What the recommendation leaves unguarded", &report->unguarded);
	print_list("Warnings", &report->warnings);
	print_recommendation(report);
	put_markup("</html>\n", "");
}
