/* Counts a request by route, client and time. */
#include "report/report.h"

#define EXAMPLES_PER_ROUTE 2

/*
 * Returns the FACT() bits of a request that the contract double-submit covers.  Such a request has an id but
 * no key.  Never sets DOUBTS, because its in-doubt state ends by itself.
 */
static unsigned
read_submit(const struct entry *entry, bool is_duplicate)
{
	unsigned facts = FACT(SUBMIT);

	if (is_duplicate && is(entry->mode, "guard"))
		facts |= FACT(RESUBMIT) | FACT(RESUBMIT_STOPPED) | FACT(PREVENTED) | FACT(AVERTED);
	else if (is_duplicate)
		facts |= FACT(RESUBMIT) | FACT(KEYLESS);
	return facts;
}

/*
 * Returns the FACT() bits that follow from this log line alone.  The log field "attempt" is set only if Idem
 * let the request execute.
 */
static unsigned
read_facts(const struct entry *entry)
{
	const char *result = entry->idempotency;
	bool executed = !is(entry->attempt, "") || !is(entry->cause, ""), guarded = is(entry->mode, "guard");
	unsigned facts = FACT(REQUESTS) | (guarded               ? FACT(GUARDED)
	                                   : is(entry->mode, "") ? 0
	                                                         : FACT(OBSERVED));
	bool is_duplicate = is(result, "replayed") ||
	                    (!executed &&
	                     (is(result, "in_progress") || is(result, "in_doubt") || is(result, "not_kept")));

	if (!executed && !is(entry->code, ""))
		facts |= FACT(REFUSED) | (is(entry->code, "key-reused") ? FACT(REUSED) : 0);
	if (is(entry->key, "") && !is(entry->id, ""))
		return facts | read_submit(entry, is_duplicate);
	if (!is(entry->key, ""))
		facts |= FACT(WITH_KEY) | (is(entry->mode, "") ? FACT(OUTSIDE) : 0);
	if (is_duplicate)
		facts |= FACT(KEYED) | FACT(RECOGNISED) | (guarded ? FACT(PREVENTED) : 0);
	if (is(entry->code, "caller-changed"))
		facts |= FACT(KEYED) | FACT(RECOGNISED) | (guarded ? FACT(PREVENTED) : 0);
	return facts | (is(entry->cause, "") ? 0 : FACT(DOUBTS));
}

static void
lengthen_periods(struct report *report)
{
	uint32_t old = report->period_s, factor = old == 1 || old == 60                   ? 5
	                                          : old == 5 || old == 300 || old == 3600 ? 3
	                                                                                  : 2;
	uint64_t longer[PERIODS][FACTS] = {0};

	for (uint64_t i = report->first / old; i <= report->last / old; i++)
		for (int fact = 0; fact < FACTS; fact++)
			longer[i / factor % PERIODS][fact] += report->periods[i % PERIODS][fact];
	memcpy(report->periods, longer, sizeof longer);
	report->period_s *= factor;
}

static void
include_second(struct report *report, uint32_t second)
{
	uint32_t first = report->first != 0 && report->first < second ? report->first : second;
	uint32_t last = report->last > second ? report->last : second;

	while (last / report->period_s - first / report->period_s >= PERIODS)
		lengthen_periods(report);
	report->first = first;
	report->last = last;
}

static const char *
name_agent(const char *agent)
{
	if (strncmp(agent, "Mozilla/5.0 (", 13) == 0 && strstr(agent, "Gecko") != NULL)
		return "(browsers)";
	return is(agent, "") ? "(no user agent)" : agent;
}

static void
count_request(struct report *report, struct request *request)
{
	const struct entry *entry = request->entry;
	struct row *route, *client = table_get(&report->clients, name_agent(entry->agent), entry->auth, "");
	struct stint *stints = client->data;
	unsigned facts = request->facts;
	char name[24 + sizeof request->path.folded];

	request->client = client;
	(void)stpcpy(stpcpy(stpncpy(name, entry->method, 20), " "), request->path.folded);
	route = table_get(&report->routes, name, "", "");
	count_facts(report->counts, facts);
	count_facts(report->periods[entry->second / report->period_s % PERIODS], facts);
	count_facts(client->counts, facts);
	report_note_route(route, request);
	report_note_route(table_get(&report->evidence,
	                            request->path.route != NULL ? request->path.route : name, "", ""),
	                  request);
	(void)stint_count(&stints, request);
	client->data = stints;
	if (facts & (FACT(KEYED) | FACT(KEYLESS) | FACT(REUSED) | FACT(RENEWED) | FACT(REFUSED)))
		count_facts(
			table_get(&report->callers, entry->client, entry->caller, client->names[0])->counts,
			facts);
	if (facts & FACT(REFUSED))
		table_get(&report->refusals, entry->code, route->names[0], client->names[0])
			->counts[REQUESTS]++;
	if (facts & FACT(OUTSIDE))
		table_get(&report->outside, route->names[0], client->names[0], "")->counts[REQUESTS]++;
	if (facts & FACT(DOUBTS))
		table_get(&report->doubts, entry->cause, route->names[0], client->names[0])
			->counts[REQUESTS]++;
	if (!is(entry->secret_id, ""))
		(void)table_get(&report->secrets, entry->secret_id, "", "");
	if ((facts & FACT(DOUBLED)) && route->counts[DOUBLED] <= EXAMPLES_PER_ROUTE)
		examples_add(&report->doubled, request, EXAMPLES_MAX);
	if ((facts & FACT(KEYLESS)) && route->counts[KEYLESS] <= EXAMPLES_PER_ROUTE)
		examples_add(&report->probably_doubled, request, EXAMPLES_MAX);
}

void
report_count(struct report *report, const struct entry *entry, uint32_t file)
{
	struct request request = {.entry = entry};
	bool is_read = is(entry->mode, "") && (is(entry->method, "GET") || is(entry->method, "HEAD") ||
	                                       is(entry->method, "OPTIONS"));

	if (entry->second < report->since) {
		report->earlier++;
		return;
	}
	if (entry->is_incomplete) {
		report->incomplete++;
		return;
	}
	include_second(report, entry->second);
	request.settings = history_note(&report->history, entry, file);
	/* Skip the requests of "idem check", which misbehaves on purpose. */
	if (strncmp(entry->agent, "idem/", 5) == 0) {
		report->checks++;
		return;
	}
	report->reads += is_read && !entry->lacks_path;
	report->skipped += entry->lacks_path;
	if (is_read)
		report_note_warnings(report, &request); /* for warnings about the whole gateway */
	if (is_read && is(entry->failure, ""))
		return;
	report_prefetch(report, entry);
	report_read_path(report, entry, &request.path);
	if (report_has_line(report, entry, file)) {
		report->repeated += !is_read && !entry->lacks_path;
		return;
	}
	report_note_failure(report, &request);
	if (is_read || entry->lacks_path)
		return;
	request.facts = read_facts(entry);
	report_compare(report, &request);
	count_request(report, &request);
	report_note_findings(report, &request);
	report_note_need(report, &request);
}
