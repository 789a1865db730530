/* Keeps the list of open decisions, and the codes of findings that later settings may have cured. */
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

bool
report_has_open(const struct report *report, const char *codes)
{
	for (const struct decision *each = report->decisions; each != NULL; each = each->next)
		if (names_have(codes, each->code) && !words_have(&report->accepted, each->code))
			return true;
	return false;
}

void
report_note_outdated(struct report *report, const char *code)
{
	if (!words_have(&report->outdated, code))
		ADD(&report->outdated, "%s", code);
}
