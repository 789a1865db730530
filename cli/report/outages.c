/* Reports outages of the store, of whoami and of signing keys, and lists the settings that can cure each. */
#include "report/report.h"

static const struct {
	const char *code, *name;
	const char *cures; /* the names of the settings that may end this outage; see settings_changed() */
} outages[OUTAGES] = {
	[OUTAGE_OF_STORE] = {"store-unavailable", "the store", "store"},
	[OUTAGE_OF_WHOAMI] = {"caller-unavailable", "whoami", "whoami " API_CURES},
	[OUTAGE_OF_KEYS] = {"token-key-unknown", "the issuer's signing keys", "token jwks-ca jwks-dir"},
};

enum outage
outage_find(const char *code)
{
	enum outage outage = 0;

	while (outage < OUTAGES && !is(outages[outage].code, code))
		outage++;
	return outage;
}

bool
outage_is_outdated(enum outage outage, const struct settings *settings, const char *place)
{
	return settings_changed(settings, place, outages[outage].cures);
}

static const char *
describe_refusals(const struct report *report)
{
	if (report->guarded_outages == 0)
		return "A guard would have refused these with 503.";
	if (report->guarded_outages == report->outages)
		return "The guard refused these with 503.";
	return pool_printf("The guard refused %s of these with 503, and the others were only observed.",
	                   count_of(report->guarded_outages, NULL));
}

void
report_judge_outages(struct report *report)
{
	struct words names = {0}, counts = {0};

	for (enum outage each = 0; each < OUTAGES; each++) {
		if (report->outages_of[each] == 0)
			continue;
		ADD(&names, "%s", outages[each].name);
		ADD(&counts, "%s for %s", outages[each].name, count_of(report->outages_of[each], "request"));
	}
	if (names.count > 0)
		(void)report_add_decision(
			report, "outages", pool_printf("Repair %s", list_words(&names)),
			pool_printf("The gateway could not use %s. %s The gateway's error log says why. "
		                    "After the repair, leave these lines out with --since.",
		                    list_words(&counts), describe_refusals(report)));
	words_free(&names);
	words_free(&counts);
}
