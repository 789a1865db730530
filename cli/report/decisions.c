/* Lists the open decisions, and those that later settings may have closed. */
#include "report/report.h"

struct decision *
report_add_decision(struct report *report, const char *code, const char *title, const char *text)
{
	struct decision **end = &report->decisions;

	while (*end != NULL)
		end = &(*end)->next;
	*end = pool_alloc(sizeof **end);
	**end = (struct decision){.code = code, .title = title, .text = text, .place = ""};
	return *end;
}

void
report_note_outdated(struct report *report, const char *code)
{
	if (!words_have(&report->outdated, code))
		ADD(&report->outdated, "%s", code);
}
