/* Turns the recommendation into changes of the gateway's file. */
#include "report/report.h"

static void
list_missing(struct words *lines, const struct options *options, const struct options *others)
{
	for (const struct serve_option *each = options->first; each != NULL; each = each->next)
		if (names_have("guard observe route set", each->name) && !options_have(others, each))
			ADD(lines, "%s", option_as_line(each));
}

void
report_list_changes(struct report *report)
{
	const struct options *present = report_get_settings(report);
	struct options wanted = {0};

	if (options_find(present, "observe") != NULL)
		(void)options_add(&wanted, "observe", "off");
	for (const struct serve_option *each = report->options.first; each != NULL; each = each->next)
		(void)options_add(&wanted, each->name, each->value);
	for (const struct serve_option *each = report->route_rules.first; each != NULL; each = each->next)
		(void)options_add(&wanted, each->name, each->value);
	for (size_t i = 0; i < report->sets.count; i++)
		(void)options_add(&wanted, "set", report->sets.all[i]);
	list_missing(&report->removed_lines, present, &wanted);
	list_missing(&report->added_lines, &wanted, present);
}
