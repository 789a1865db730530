/* Collects the requests that speak against switching the guard on, with examples of each kind. */
#include <stdlib.h>

#include "base/bytes.h"
#include "http/key_header.h"
#include "report/report.h"

#define EXAMPLES_PER_FINDING 3
#define SUBJECT_SIZE 200
/* Beyond so many findings of a topic, one more counts all the rest.  So no topic crowds another out. */
#define FINDINGS_PER_TOPIC (TABLE_ROWS / TOPICS - 2)

/* It leaves the query out, which may have secrets. */
void
examples_add(struct examples *examples, const struct request *request, size_t limit)
{
	const struct entry *entry = request->entry;
	const char *trace = strchr(entry->traceparent, '-');
	struct example *example;

	if (examples->count >= limit)
		return;
	examples->all[examples->count++] = example = pool_alloc(sizeof *example);
	*example = (struct example){
		.second = entry->second,
		.earlier = request->earlier,
		.request = entry->lacks_path ? "(unreadable)"
	                                     : copy_printable(pool_printf("%.20s %s", entry->method,
	                                                                  request->path.normal)),
		.status = copy_printable(entry->status),
		.code = copy_printable(entry->code),
		.address = copy_printable(entry->client),
		.agent = copy_printable(entry->agent),
		.trace = trace != NULL ? copy_printable(pool_printf("%.32s", trace + 1)) : "",
		.label = copy_printable(entry->label),
	};
}

void
examples_join(struct examples *examples, const struct examples *more, size_t limit)
{
	for (size_t i = 0; i < more->count && examples->count < limit; i++)
		examples->all[examples->count++] = more->all[i];
}

static struct finding *
get_finding(struct report *report, const struct request *request, enum topic topic, const char *subject)
{
	/* A warning is about a location. */
	int path_len =
		(int)(topic == GATEWAY_WARNING ? request->path.location_len : request->path.prefix_len);
	char name[SUBJECT_SIZE + PATH_SIZE + 32];
	struct row *rest, *row;
	struct finding *finding, **end = &report->findings[topic];

	(void)snprintf(name, sizeof name, "%d %.16s %.*s %s", topic, request->settings->id, path_len,
	               request->path.normal, subject);
	row = table_find(&report->found, name);
	if (row != NULL)
		return row->data;
	rest = table_get(&report->found, (char[]){(char)('A' + topic), '\0'}, "", "");
	row = rest->children++ < FINDINGS_PER_TOPIC ? table_get(&report->found, name, "", "") : rest;
	if (row->data != NULL)
		return row->data;
	report->folded_names |= row == rest;
	finding = row->data = pool_alloc(sizeof *finding);
	finding->subject = copy_printable(subject);
	finding->path = pool_copy(request->path.normal, (size_t)path_len);
	finding->settings = row != rest ? request->settings : NULL;
	while (*end != NULL)
		end = &(*end)->next;
	return *end = finding;
}

static struct finding *
note(struct report *report, const struct request *request, enum topic topic, const char *subject)
{
	struct finding *finding = get_finding(report, request, topic, subject);

	finding->count++;
	examples_add(&finding->examples, request, EXAMPLES_PER_FINDING);
	return finding;
}

/* Returns the bytes or seconds with which a request exceeded a limit, or 0. */
static uint64_t
measure_failure(const struct entry *entry, enum topic topic)
{
	const char *size = strchr(entry->failure, '=');

	if (topic == TIMEOUT)
		return strtoull(entry->seconds, NULL, 10);
	return size != NULL ? strtoull(size + 1, NULL, 10) : 0;
}

void
report_note_failure(struct report *report, const struct request *request)
{
	const char *failure = request->entry->failure;

	for (enum topic topic = 0; !is(failure, "") && topic < TOPICS; topic++) {
		const char *name = topics[topic].failure;

		if (name != NULL && strncmp(failure, name, strlen(name)) == 0) {
			struct finding *finding = note(report, request, topic, "");
			uint64_t amount = measure_failure(request->entry, topic);

			if (amount > finding->largest)
				finding->largest = amount;
		}
	}
}

static void
note_warnings(struct report *report, const struct request *request)
{
	for (struct idem_bytes rest = idem_bytes_of(request->entry->warnings); rest.len > 0;) {
		struct idem_bytes warning = idem_bytes_split(&rest, ';');
		char text[SUBJECT_SIZE];

		(void)snprintf(text, sizeof text, "%.*s", (int)warning.len, (const char *)warning.data);
		(void)get_finding(report, request, GATEWAY_WARNING, text);
	}
}

/* Only a request that the API has accepted shows a real sender. */
static void
note_key_header(struct report *report, const struct request *request)
{
	const struct entry *entry = request->entry;
	const char *contract;

	if (is(entry->key_header, "") || !is(entry->key, "") ||
	    (entry->status[0] == '4' && !(request->facts & FACT(GUARDED))))
		return;
	contract = idem_header_contract(idem_bytes_of(entry->key_header));
	(void)note(report, request, contract != NULL ? OTHER_CONTRACT : OTHER_KEY,
	           contract != NULL ? contract : entry->key_header);
}

void
report_note_findings(struct report *report, const struct request *request)
{
	const struct entry *entry = request->entry;
	unsigned facts = request->facts;
	char status[16];

	note_warnings(report, request);
	note_key_header(report, request);
	report->unrandom_keys += !is(entry->id, "") && !entry->lacks_warnings &&
	                         !entry_has_trait(entry, "random") && !is(entry->caller, "");
	if (request->earlier_host != NULL) {
		report->forwarded_hosts |= entry_has_trait(entry, "forwarded");
		(void)get_finding(report, request, TENANTS, request->earlier_host);
		(void)get_finding(report, request, TENANTS, entry->host);
	}
	if (facts & FACT(OTHER_HOST)) {
		(void)note(report, request, TENANTS, entry->host);
	} else if ((facts & FACT(NEW_CALLER)) ||
	           (is(entry->code, "caller-changed") && entry_has_trait(entry, "random"))) {
		(void)note(report, request, is(entry->auth, "jwt") ? JWT_RENEWED : CREDENTIAL_RENEWED, "");
	} else if (facts & FACT(RECOVERED)) {
		(void)snprintf(status, sizeof status, "%u", request->earlier_error);
		(void)note(report, request, ERROR_RETRIED, status);
	} else if (facts & FACT(RECOGNISED)) {
		if (is(entry->code, "outcome-unknown") || is(entry->code, "response-not-kept"))
			(void)note(report, request, RETRY_BLOCKED, entry->code);
	} else if ((facts & (FACT(DOUBLED) | FACT(REFUSED))) == FACT(DOUBLED) &&
	           strtol(entry->attempt, NULL, 10) <= 1) {
		(void)note(report, request, DUPLICATE_MISSED, "");
	}
}
