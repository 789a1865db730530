/*
 * Finds the rules under which a guard refuses no logged operation that the API accepted.
 *
 * A rule makes keys optional, or goes on observing a path.  None changes the scope or the namespace: the log
 * does not show whether callers would then share their keys, what a contract has set, or which refusal would
 * come next.
 */
#include <ctype.h>
#include <stdlib.h>

#include "report/report.h"

/* With more blocked paths than this, a location stays observed, and its good paths get the rules. */
#define BLOCKED_PATHS_MAX 20

/* A prefix of paths.  Its row counts the requests that have no longer one. */
struct place {
	size_t len, location_len, blocked_paths;
	bool has_longer_paths;
	uint64_t lacking, blocking;      /* the requests that need each kind of rule */
	uint64_t held_back, turned_away; /* refusals that get no rule */
	bool blocked_next[128];          /* the bytes that follow the prefix in blocking requests */
	struct {
		const struct row *client;
		size_t reason;
	} blame; /* of one blocking request */

	/* Decided in the end.  observer and guard are the places whose rule applies, if any. */
	struct row *parent;
	struct place *observer, *guard;
	bool optional, listed;
	uint64_t keys_lost;
};

static const struct {
	const char *code, *fault, *cure;
} reasons[] = {
	{"scope-missing", "names no caller", NULL},
	{"key-reused", "reuses keys", "It needs a new key for each operation."},
	{"key-invalid", "sends invalid keys", "Correct them, or relax the key's format."},
	{"token-invalid", "has no valid token", "Check --token, or set a fallback_scope for API keys."},
	{NULL, "would be refused", "The table of refusals has the code."},
};

/* A full table has only shorter prefixes to offer. */
static struct row *
get_place(struct report *report, const struct path *path, size_t len)
{
	char name[PATH_SIZE];
	struct row *row;

	*stpncpy(name, path->normal, len) = '\0';
	while (len > 1 && report->places.count >= TABLE_ROWS - 1 && table_find(&report->places, name) == NULL)
		name[--len] = '\0';
	row = table_get(&report->places, name, "", "");
	if (row->data == NULL) {
		row->data = pool_alloc(sizeof(struct place));
		*(struct place *)row->data = (struct place){.len = len, .location_len = path->location_len};
	}
	return row;
}

static bool
met_outage(const struct entry *entry)
{
	return is(entry->code, "store-unavailable") || is(entry->code, "caller-unavailable") ||
	       is(entry->code, "token-key-unknown");
}

/* An expired session or a scanner must not switch the guard off for everybody. */
static bool
was_turned_away(const struct entry *entry)
{
	return is(entry->status, "401") || is(entry->status, "403") || is(entry->status, "404") ||
	       is(entry->status, "405");
}

void
report_note_need(struct report *report, const struct entry *entry, const struct path *path,
                 const struct row *client, unsigned facts)
{
	struct row *row = get_place(report, path, path->prefix_len);
	struct place *place = row->data, *location = get_place(report, path, path->location_len)->data;
	/* With a reused key, an equal request may be a new operation, which a replay would lose. */
	const char *code = (facts & FACT(REFUSED)) ? entry->code : (facts & FACT(REUSED)) ? "key-reused" : "";

	location->has_longer_paths |= location->len == 1 || path->normal[location->len] != '\0';
	if (is(entry->mode, ""))
		return;
	count_facts(row->counts, facts);
	location->listed = true;
	if (is(code, ""))
		return;
	if (met_outage(entry)) {
		report->outages++;
	} else if (is(code, "caller-changed")) {
		report->changed_callers++;
	} else if (is(code, "key-missing")) {
		location->lacking++;
	} else if ((facts & FACT(RECOGNISED)) && !(facts & FACT(REUSED))) {
		place->held_back++; /* to let it pass would execute it twice */
	} else if (was_turned_away(entry)) {
		place->turned_away++;
	} else {
		place->blocked_next[(uint8_t)path->normal[place->len]] = true;
		if (place->blocking++ > 0)
			return;
		place->blame.client = client;
		while (reasons[place->blame.reason].code != NULL &&
		       !is(reasons[place->blame.reason].code, code))
			place->blame.reason++;
		if (++location->blocked_paths > BLOCKED_PATHS_MAX)
			location->blame = place->blame;
	}
}

/* A rule for /files/a would also catch the blocking request /files/a1b2c3. */
static bool
may_guard(const struct row *row)
{
	for (const struct place *place = row->data; place->parent != NULL;) {
		place = place->parent->data;
		if (place->blocked_next[(uint8_t)row->names[0][place->len]])
			return false;
	}
	return true;
}

static void
decide(struct report *report, const struct row *row, const struct place *above)
{
	struct place *place = row->data;
	const char *path = row->names[0];
	size_t before = report->sets.count;
	/* This path was never observed, but the rule for a shorter prefix would guard it. */
	bool untried =
		above->guard != NULL && above->guard->len > place->location_len && row->counts[REQUESTS] == 0;

	if (place->blocking > 0 && above->observer != NULL &&
	    above->observer->blocked_paths > BLOCKED_PATHS_MAX) {
		place->observer = above->observer;
		place->observer->blocking += place->blocking;
		place->blocking = 0;
	} else if (place->blame.client != NULL || untried) {
		place->observer = place;
	} else if (row->counts[WITH_KEY] == 0 || !may_guard(row)) {
		place->observer = above->observer;
	}
	place->optional = above->optional || place->lacking > 0;
	/* Each location gets its own rule, because its contract would override an inherited one. */
	if (place->lacking > 0)
		ADD(&report->sets, "%s required=off", path);
	/* --guard /orders/ guards /orders only while that has no rule. */
	if (place->observer == NULL)
		place->guard = above->observer != NULL || (report->sets.count > before && place->listed &&
		                                           !place->has_longer_paths)
		                       ? place
		                       : above->guard;
	if (place->observer == place || place->guard == place)
		ADD(&report->sets, "%s idempotency=keys%s", path, place->observer != NULL ? " observe" : "");
	place->listed |= report->sets.count > before;
	if (place->observer != NULL) {
		place->observer->keys_lost += row->counts[WITH_KEY];
	} else {
		report->keys_guarded += row->counts[WITH_KEY];
		report->preventable += row->counts[RECOGNISED];
		report->held_back += place->held_back;
		report->turned_away += place->turned_away;
	}
}

static void
add_location(struct report *report, const char *match, const struct place *place)
{
	ADD(&report->directives, "location %s { idempotency keys%s;%s }", match,
	    place->observer != NULL ? " observe" : "", place->optional ? " idempotency_required off;" : "");
}

static const char *
advise_on_scope(const char *auth)
{
	char *header = pool_printf("%s", auth);

	if (is(auth, ""))
		return "If a header names it, observe again with that as --scope.";
	if (is(auth, "cookie") || is(auth, "jwt") || is(auth, "authorization"))
		return "Observe again with a --whoami that knows it.";
	for (char *p = header; *p != '\0'; p++)
		if (!isalnum((uint8_t)*p))
			*p = '_';
	return pool_printf("If each caller has its own %s, observe again with --scope '$http_%s required'.",
	                   auth, header);
}

static void
explain(struct report *report, const char *path, const struct place *place)
{
	const char *cure = reasons[place->blame.reason].cure;

	if (place->blocking > 0)
		ADD(&report->unguarded, "%s* stays observed (%s with a key), because \"%.60s\" %s. %s", path,
		    count_of(place->keys_lost, "request"), place->blame.client->names[0],
		    reasons[place->blame.reason].fault,
		    cure != NULL ? cure : advise_on_scope(place->blame.client->names[1]));
	if (place->blocking > 0 && (place->len == 1 || place->keys_lost > 10 * place->blocking))
		ADD(&report->warnings,
		    "THE GUARD STAYS OFF for %s* (%s with a key) for the sake of %s. If you can refuse "
		    "those, leave out its \"observe\" rule.",
		    path, count_of(place->keys_lost, "request"), count_of(place->blocking, "request"));
	if (place->lacking > 0)
		ADD(&report->unguarded,
		    "Keys become optional on %s*, even if a contract requires them, because %s had none.",
		    path, count_of(place->lacking, "request"));
}

static int
compare_paths(const void *left, const void *right)
{
	return strcmp((*(struct row *const *)left)->names[0], (*(struct row *const *)right)->names[0]);
}

void
report_make_rules(struct report *report)
{
	static const struct place top;
	struct row **rows = report->places.rows;

	qsort(rows, report->places.count, sizeof(struct row *), compare_paths);
	for (size_t i = 0; i < report->places.count; i++) {
		struct place *place = rows[i]->data;
		const struct place *above = &top;
		const char *path = rows[i]->names[0];
		char *prefix = pool_copy(path, place->len);

		for (size_t len = place->len - 1; len > 0 && place->parent == NULL; len--) {
			prefix[len] = '\0';
			place->parent = table_find(&report->places, prefix);
		}
		if (place->parent != NULL)
			above = place->parent->data;
		decide(report, rows[i], above);
		/* Beside a new location /orders/, nginx would redirect /orders. */
		if (place->listed && place->len > place->location_len && path[place->len - 1] == '/')
			add_location(report, pool_printf("= %.*s", (int)place->len - 1, path), above);
		if (place->listed)
			add_location(report, path, place);
	}
	for (size_t i = 0; i < report->places.count; i++)
		explain(report, rows[i]->names[0], rows[i]->data);
}
