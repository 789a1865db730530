/* Summarizes the findings of each topic, and passes the summary to the topic's judge function. */
#include "report/report.h"

/* Also drops the findings that no longer hold. */
static struct summary
summarize(struct report *report, enum topic topic)
{
	struct summary found = {.subjects = ""};
	struct words subjects = {0};

	for (struct finding **link = &report->findings[topic], *each; (each = *link) != NULL;) {
		if (finding_is_outdated(report, topic, each)) {
			report_note_outdated(report, each->code);
			*link = each->next;
			continue;
		}
		link = &each->next;
		found.count += each->count;
		found.largest = each->largest > found.largest ? each->largest : found.largest;
		if (!words_have(&subjects, each->subject))
			ADD(&subjects, "%s", each->subject);
	}
	for (size_t i = 0; i < subjects.count && i < NAMES_SHOWN; i++)
		found.subjects = pool_printf("%s%s%s", found.subjects,
		                             i == 0                   ? ""
		                             : i + 1 < subjects.count ? ", "
		                             : topic == TENANTS       ? " and "
		                                                      : " or ",
		                             subjects.all[i]);
	if (subjects.count > NAMES_SHOWN)
		found.subjects = pool_printf("%s and %zu more", found.subjects, subjects.count - NAMES_SHOWN);
	words_free(&subjects);
	found.findings = report->findings[topic];
	found.requests = count_of(found.count, "request");
	return found;
}

void
report_judge_findings(struct report *report)
{
	for (enum topic topic = 0; topic < TOPICS; topic++) {
		struct summary found = summarize(report, topic);
		struct decision *decision =
			found.findings != NULL ? topics[topic].judge(report, &found) : NULL;

		if (topics[topic].is_refusal)
			report->failures += found.count;
		for (const struct finding *each = found.findings; decision != NULL && each != NULL;
		     each = each->next)
			examples_join(&decision->examples, &each->examples, EXAMPLES_PER_DECISION);
	}
	suggest_tenants(report);
}
