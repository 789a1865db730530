/*
 * Collects findings: requests that are a reason not to switch the guard on yet, with examples of each kind.
 */
#include <stdlib.h>

#include "base/bytes.h"
#include "http/key_header.h"
#include "report/report.h"

#define EXAMPLES_PER_FINDING 3
#define SUBJECT_SIZE 200
/*
 * The limit of separate findings for each topic.  Further ones are merged into one finding for each code, so
 * that no code is lost.
 */
#define FINDINGS_PER_TOPIC ((TABLE_ROWS - IDEM_WARN_COUNT) / TOPICS - 2)
/* When it logs to a pipe, the gateway truncates the list of warnings at about this length. */
#define WARNINGS_CUT_LEN 240

static struct finding *
add_finding(struct report *report, enum topic topic, const char *code, const char *subject)
{
	struct finding *finding = pool_alloc(sizeof *finding), **end = &report->findings[topic];

	finding->code = copy_printable(code);
	finding->subject = copy_printable(subject);
	if (topic != GATEWAY_WARNING ||
	    !idem_warning_find(IDEM_HOST_MODULE, idem_bytes_of(code), &finding->warning))
		finding->warning = IDEM_WARN_COUNT;
	while (*end != NULL)
		end = &(*end)->next;
	return *end = finding;
}

/*
 * Returns the route that a finding belongs to, or else a prefix of the request's path.  For a gateway's
 * warning, that prefix is the path of the nginx location.
 */
static struct idem_bytes
find_place(const struct request *request, enum topic topic)
{
	const struct path *path = &request->path;

	if (path->route != NULL)
		return idem_bytes_of(path->route);
	return (struct idem_bytes){path->normal,
	                           topic == GATEWAY_WARNING ? path->location_len : path->prefix_len};
}

static struct finding *
get_coded_finding(struct report *report, const struct request *request, enum topic topic, const char *code,
                  const char *subject)
{
	struct idem_bytes place = find_place(request, topic);
	bool is_by_route = topics[topic].is_cured_by_route && request->path.route == NULL;
	char name[SUBJECT_SIZE + 4 * PATH_SIZE + 128];
	const struct settings *settings = request->settings;
	struct row *group, *row;
	struct finding *finding;

	(void)snprintf(name, sizeof name, "%d %.16s %s %s %.*s %.16s %s", topic, settings->id, code, subject,
	               (int)place.len, (const char *)place.data, is_by_route ? request->entry->method : "",
	               is_by_route ? request->path.folded : "");
	row = table_find(&report->found, name);
	if (row != NULL)
		return row->data;
	group = table_get(&report->found, (char[]){(char)('A' + topic), '\0'}, "", "");
	if (group->children < FINDINGS_PER_TOPIC) {
		group->children++;
		row = table_get(&report->found, name, "", "");
	} else {
		row = table_get(&report->found, group->names[0], code, "");
		settings = NULL;
		report->folded_names = true;
	}
	if (row->data != NULL)
		return row->data;
	finding = row->data = add_finding(report, topic, code, subject);
	finding->path = copy_printable(pool_copy(place.data, place.len));
	finding->route = name_route(request);
	finding->settings = settings;
	return finding;
}

static struct finding *
get_finding(struct report *report, const struct request *request, enum topic topic, const char *subject)
{
	return get_coded_finding(report, request, topic, topics[topic].code, subject);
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

/* Reads "CODE;CODE=SUBJECT". */
void
report_note_warnings(struct report *report, const struct request *request)
{
	struct idem_bytes rest = idem_bytes_of(request->entry->warnings);
	bool may_be_cut = rest.len >= WARNINGS_CUT_LEN;

	while (rest.len > 0) {
		struct idem_bytes piece = idem_bytes_split(&rest, ';');
		char code[SUBJECT_SIZE], *subject;
		enum idem_warning known;

		(void)snprintf(code, sizeof code, "%.*s", (int)piece.len, (const char *)piece.data);
		subject = code + strcspn(code, "=");
		if (*subject == '=')
			*subject++ = '\0';
		else if (may_be_cut && rest.len == 0 && !idem_warning_find(IDEM_HOST_MODULE, piece, &known))
			return;
		(void)get_coded_finding(report, request, GATEWAY_WARNING, code, subject);
	}
}

/*
 * Notes a key in a header that the gateway does not read.  Skips unguarded requests that got a 4xx, which may
 * not come from a real client.
 */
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

	report_note_warnings(report, request);
	note_key_header(report, request);
	report->unrandom_keys += !is(entry->id, "") && !(facts & FACT(SUBMIT)) &&
	                         !entry_has_trait(entry, "random") && !is(entry->caller, "");
	if (request->shares_scope)
		(void)note(report, request, CREDENTIAL_IGNORED,
		           is(entry->auth, "jwt") ? "authorization" : entry->auth);
	if (facts & FACT(STOPPABLE))
		(void)note(report, request, DOUBLE_SUBMIT, "");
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
		if (is(entry->code, "response-not-kept") && entry_has_trait(entry, "unframed"))
			(void)note(report, request, RETRY_BLOCKED, NOT_KEPT_UNFRAMED);
		else if (is(entry->code, "outcome-unknown") || is(entry->code, "response-not-kept"))
			(void)note(report, request, RETRY_BLOCKED, entry->code);
	} else if ((facts & (FACT(DOUBLED) | FACT(REFUSED))) == FACT(DOUBLED) &&
	           strtol(entry->attempt, NULL, 10) <= 1) {
		(void)note(report, request, DUPLICATE_MISSED, "");
	}
}
