/* Collects the evidence about each route: its statuses, and its requests under each of the settings. */
#include <stdlib.h>

#include "report/report.h"

#define STATUS_MAX 999

struct stint *
stint_count(struct stint **stints, const struct request *request)
{
	const struct path *path = &request->path;
	struct stint *stint = *stints;

	while (stint != NULL && stint->settings != request->settings)
		stint = stint->next;
	if (stint == NULL) {
		stint = pool_alloc(sizeof *stint);
		*stint = (struct stint){.next = *stints, .settings = request->settings};
		*stints = stint;
	}
	/*
	 * A client may use several routes or paths.  Remember the first route or path on which the client
	 * retried with a new key.  Until then, remember the first one that it used.
	 */
	if (stint->place == NULL || ((request->facts & FACT(NEW_KEY)) && stint->counts[NEW_KEY] == 0))
		stint->place = copy_printable(path->route != NULL ? path->route : path->normal);
	count_facts(stint->counts, request->facts);
	return stint;
}

static void
count_status(struct route_log *log, unsigned status)
{
	struct status_count **link = &log->statuses;

	while (*link != NULL && (*link)->status < status)
		link = &(*link)->next;
	if (*link == NULL || (*link)->status != status) {
		struct status_count *added = pool_alloc(sizeof *added);

		*added = (struct status_count){.next = *link, .status = status};
		*link = added;
	}
	(*link)->count++;
}

static bool
was_refused(const struct request *request)
{
	return (request->facts & FACT(GUARDED)) && (request->facts & FACT(REFUSED));
}

/*
 * Counts a request as failed if the API is broken (5xx) or does not serve the path (404, 405, 301).  A
 * guard's refusal also counts, unless the request is a retry or got 401 or 403.  Other client errors, such as
 * a declined card, are normal answers.  A request with neither a key nor a route is ignored, because it may
 * be a scanner's.
 */
static bool
has_failed(const struct request *request, unsigned status)
{
	unsigned facts = request->facts;

	if (!(facts & (FACT(OBSERVED) | FACT(GUARDED))) || (facts & (FACT(PREVENTED) | FACT(RESUBMIT))) ||
	    (!(facts & FACT(WITH_KEY)) && request->path.route == NULL))
		return false;
	if (was_refused(request))
		return status != 401 && status != 403;
	return status >= 500 || status == 404 || status == 405 || status == 301;
}

void
report_note_route(struct row *route, const struct request *request)
{
	const struct entry *entry = request->entry;
	unsigned long number = strtoul(entry->status, NULL, 10);
	unsigned status = number <= STATUS_MAX ? (unsigned)number : 0;
	struct route_log *log = route->data;
	struct stint *stint;

	if (log == NULL) {
		log = route->data = pool_alloc(sizeof *log);
		log->method = copy_printable(entry->method);
		log->path = copy_printable(request->path.normal);
	}
	count_facts(route->counts, request->facts);
	stint = stint_count(&log->stints, request);
	count_status(log, status);
	if (entry->second >= log->last) {
		log->last = entry->second;
		log->mode = request->facts & FACT(GUARDED)    ? "guarded"
		            : request->facts & FACT(OBSERVED) ? "observed"
		                                              : "off";
	}
	if (has_failed(request, status)) {
		stint->failures++;
		stint->errors += status >= 500 || was_refused(request);
		log->failures++;
		log->since_failure = 0;
	} else {
		log->since_failure++;
	}
	if (!(request->facts & (FACT(WITH_KEY) | FACT(SUBMIT) | FACT(REFUSED))) && status >= 200 &&
	    status < 400) {
		stint->keyless++;
		log->last_keyless = entry->second > log->last_keyless ? entry->second : log->last_keyless;
		examples_add(&log->keyless, request, 1);
	}
}

const char *
list_statuses(const struct route_log *log)
{
	const char *text = "";

	for (const struct status_count *each = log->statuses; each != NULL; each = each->next)
		text = pool_printf("%s, %u: %s", text, each->status, count_of(each->count, NULL));
	return text + strlen(", ");
}
