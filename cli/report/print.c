/* The report for people, as text or as a page. */
#include "report/report.h"

#define LINE_WIDTH 100
#define NAME_WIDTH 40

extern const char report_head[];
static bool html;

static void
markup(const char *for_page, const char *for_text)
{
	(void)fputs(html ? for_page : for_text, stdout);
}

static void
put(const char *text)
{
	for (; *text != '\0'; text++)
		(void)printf(html && strchr("<>&\"'", *text) != NULL ? "&#%d;" : "%c", *text);
}

static void
paragraph(const char *bullet, const char *text)
{
	size_t column = 0;

	markup("<p>", bullet);
	for (size_t len; *text != '\0'; text += len + (text[len] == ' '), column += len + 1) {
		len = strcspn(text, " ");
		if (column > 0 && strlen(bullet) + column + len > LINE_WIDTH) {
			markup(" ", pool_printf("\n%*s", (int)strlen(bullet), ""));
			column = 0;
		}
		put(pool_printf("%s%.*s", column > 0 ? " " : "", (int)len, text));
	}
	markup("</p>\n", "\n");
}

static void
open_section(const char *title)
{
	markup(is(title, "Warnings") ? "<section class=warnings><h2>" : "<section><h2>", "\n");
	put(title);
	markup("</h2>\n", "\n");
}

static void
print_list(const char *title, const struct words *list)
{
	if (list->count == 0)
		return;
	open_section(title);
	for (size_t i = 0; i < list->count; i++)
		paragraph("  * ", list->all[i]);
	markup("</section>\n", "");
}

/* Columns 0 to 2 are names, and the others are facts.  Line 0 has the headings. */
static const char *
get_cell(const struct table *table, const char *const names[3], size_t line, int column)
{
	static const char *const facts[] = {"requests", "with key", "keyed",     "keyless", "reused",
	                                    "renewed",  "refused",  "prevented", "doubts"};
	const struct row *row;

	if (line == 0)
		return column < 3 ? names[column] : facts[column - 3];
	row = table->rows[line - 1];
	if (column >= 3)
		return row->counts[column - 3] > 0 ? count_of(row->counts[column - 3], NULL) : "-";
	return html || strlen(row->names[column]) <= NAME_WIDTH
	               ? row->names[column]
	               : pool_printf("%.18s...%s", row->names[column], strchr(row->names[column], '\0') - 19);
}

static void
print_table(const char *title, const struct table *table, unsigned facts, const char *first,
            const char *second, const char *third)
{
	const char *names[] = {first, second, third};
	size_t limit = html ? 100 : 10, shown = table->count < limit ? table->count : limit;
	int widths[3 + DOUBTS + 1] = {0};

	if (shown == 0)
		return;
	for (int column = 0; column <= 3 + DOUBTS; column++)
		for (size_t line = 0;
		     line <= shown && (column < 3 ? names[column] != NULL : (facts & FACT(column - 3)) != 0);
		     line++) {
			int width = (int)strlen(get_cell(table, names, line, column));

			widths[column] = width > widths[column] ? width : widths[column];
		}
	open_section(title);
	markup("<table>", "");
	for (size_t line = 0; line <= shown; line++) {
		markup("<tr>", "");
		for (int column = 0; column <= 3 + DOUBTS; column++)
			if (widths[column] > 0) {
				markup(pool_printf("<t%c%s>", line == 0 ? 'h' : 'd',
				                   column < 3 ? "" : " class=count"),
				       "  ");
				put(pool_printf(column < 3 ? "%-*s" : "%*s", html ? 0 : widths[column],
				                get_cell(table, names, line, column)));
			}
		put("\n");
	}
	markup("</table>", "");
	if (shown < table->count)
		paragraph("  ", pool_printf("and %s more, which --json lists",
		                            count_of(table->count - shown, NULL)));
	markup("</section>\n", "");
}

/* Explains the tables' columns, and returns those that are worth showing. */
static unsigned
print_totals(const struct report *report)
{
	const char *meanings[] = {[KEYED] = "keyed: duplicates with the same key",
	                          [KEYLESS] = pool_printf("keyless: probable duplicates within %" PRIu32
	                                                  " s, without a key or under a new one",
	                                                  report->window_s),
	                          [REUSED] = "reused: the key was used for another request",
	                          [RENEWED] = "renewed: retries with another credential",
	                          [REFUSED] = report->counts[OBSERVED] > 0
	                                              ? "refused: if you switch the guard on as it is"
	                                              : "refused: by the guard",
	                          [PREVENTED] = "prevented: duplicates that the guard kept from the API",
	                          [DOUBTS] = "doubts: executions whose outcome is unknown"};
	unsigned facts = FACT(REQUESTS) | FACT(WITH_KEY) | FACT(KEYED) | FACT(KEYLESS) | FACT(REFUSED);

	markup("<section><table>", "\n");
	for (int fact = KEYED; fact <= DOUBTS; fact++) {
		facts |= report->counts[fact] > 0 ? FACT(fact) : 0;
		if (facts & FACT(fact))
			(void)printf(html ? "<tr><td class=count><b>%s</b><td>%s\n" : "%10s %s\n",
			             count_of(report->counts[fact], NULL), meanings[fact]);
	}
	markup("</table></section>\n", "");
	return facts;
}

void
report_print(const struct report *report, bool as_html, bool for_nginx)
{
	const uint64_t *counts = report->counts;
	unsigned facts;

	html = as_html;
	markup(report_head, "");
	paragraph("", pool_printf("%s from %s to %s: %s observed, %s guarded.",
	                          count_of(counts[REQUESTS], "request"), date_of(report->first),
	                          date_of(report->last), count_of(counts[OBSERVED], NULL),
	                          count_of(counts[GUARDED], NULL)));
	paragraph("",
	          pool_printf("Skipped: %s (GET, HEAD, OPTIONS), %s, %s.", count_of(report->reads, "read"),
	                      count_of(report->repeated, "repeated line"),
	                      count_of(report->skipped, "other line")));
	if (html)
		report_plot(report);
	facts = print_totals(report);
	print_table("Routes", &report->routes, facts, "route", NULL, NULL);
	print_table("Clients", &report->clients, facts, "user agent", "credential", NULL);
	print_table(counts[OBSERVED] > 0 ? "Who would be refused" : "Who was refused", &report->refusals,
	            FACT(REQUESTS), "code", "route", "client");
	print_table("Keys on unguarded paths or methods", &report->outside, FACT(REQUESTS), "route", "client",
	            NULL);
	print_table("Doubts", &report->doubts, FACT(REQUESTS), "cause", "route", "client");
	print_list("What the recommendation leaves unguarded", &report->unguarded);
	print_list("Warnings", &report->warnings);
	open_section("Recommendation");
	paragraph("  ", report->instruction);
	if (report->command != NULL) {
		markup("<pre>", "\n");
		for (size_t i = 0; for_nginx && i < report->directives.count; i++)
			put(pool_printf("%s  %s", i > 0 ? "\n" : "", report->directives.all[i]));
		put(for_nginx ? "" : report->command);
		markup("</pre>", "\n");
	}
	markup("</section>\n</html>\n", "");
}
