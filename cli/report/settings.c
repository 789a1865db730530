/* Tracks which settings and stores the gateways were using when they wrote each log line. */
#include "report/settings.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "io/pool.h"
#include "report/effective.h"

#define PIECES_MAX 1024
/*
 * The maximum number of periods of use (struct run) kept for one struct settings.  At this limit, no period
 * is added, and the newest one is extended instead.
 */
#define RUNS_MAX 1024
/*
 * If the log switches back and forth between two settings more than this many times, it is taken to come from
 * two gateways with the same name.
 */
#define RETURNS_MAX 10

static void
extend(struct span *span, uint32_t second)
{
	if (span->lines++ == 0 || second < span->first)
		span->first = second;
	if (second > span->last)
		span->last = second;
}

/*
 * Joins the logged pieces of the options text, and parses it.  Discards the text if its hash differs from
 * settings->id, as when a log collector has changed a piece.
 */
static void
join_pieces(struct settings *settings)
{
	size_t len = 0;
	char *text, *end;

	for (size_t i = 0; i < settings->piece_count; i++)
		len += strlen(settings->pieces[i]);
	text = end = pool_alloc(len + 1);
	for (size_t i = 0; i < settings->piece_count; i++)
		end = stpcpy(end, settings->pieces[i]);
	if (idem_bytes_mix(0, idem_bytes_of(text)) != strtoull(settings->id, NULL, 16) ||
	    !options_read_logged(&settings->options, text))
		settings->options = (struct options){0};
}

/*
 * Stores one piece of the logged options, such as "2/3 TEXT" for the second of three.  A gateway that logs to
 * a file writes all options as piece 1/1, which replaces any pieces stored so far.
 */
static void
take_piece(struct settings *settings, const char *piece)
{
	char *end;
	size_t number = strtoul(piece, &end, 10), count = *end == '/' ? strtoul(end + 1, &end, 10) : 0;

	if (*end != ' ' || number == 0 || number > count || count > PIECES_MAX)
		return;
	if (settings->pieces == NULL || (count == 1 && settings->piece_count > 1)) {
		settings->pieces = pool_alloc(count * sizeof *settings->pieces);
		settings->piece_count = count;
		settings->pieces_seen = 0;
	}
	if (count != settings->piece_count || settings->pieces[number - 1] != NULL)
		return;
	settings->pieces[number - 1] = pool_printf("%s", end + 1);
	if (++settings->pieces_seen == count)
		join_pieces(settings);
}

static void
note_run(struct history *history, struct settings *settings, const struct entry *entry, uint32_t file)
{
	struct row *gateway;
	struct run *run;
	char number[16];

	(void)snprintf(number, sizeof number, "%" PRIu32, file);
	gateway = table_get(&history->gateways, entry->gateway, number, "");
	run = gateway->data;
	if (run == NULL || run->settings != settings) {
		if (run != NULL && settings->runs != NULL && entry->second != settings->last_return) {
			settings->returns++;
			settings->last_return = entry->second;
		}
		if (settings->runs == NULL || settings->run_count < RUNS_MAX) {
			run = pool_alloc(sizeof *run);
			*run = (struct run){.next = settings->runs, .settings = settings};
			settings->runs = run;
			settings->run_count++;
		}
		run = gateway->data = settings->runs;
	}
	extend(&run->span, entry->second);
}

static void
note_use(struct store_log *store, const struct settings *settings)
{
	struct store_use *use = store->uses;

	while (use != NULL && use->settings != settings)
		use = use->next;
	if (use != NULL)
		return;
	use = pool_alloc(sizeof *use);
	*use = (struct store_use){.next = store->uses, .settings = settings};
	store->uses = use;
}

/*
 * Stores with equal addresses can differ: an LMDB directory belongs to one machine, and a memory store to one
 * gateway on that machine.
 */
static void
note_store(struct history *history, const struct settings *settings, const struct entry *entry)
{
	char owner[128] = "";
	struct store_log *store;
	struct row *row;

	if (is(entry->store, "memory:"))
		(void)snprintf(owner, sizeof owner, "%.64s %.16s", entry->gateway, entry->settings);
	else if (strncmp(entry->store, "lmdb:", 5) != 0)
		history->has_server = true;
	row = table_get(&history->stores, entry->store,
	                strncmp(entry->store, "lmdb:", 5) == 0 ? entry->gateway : owner, entry->route);
	if (row->data == NULL)
		row->data = pool_alloc(sizeof *store);
	store = row->data;
	extend(&store->span, entry->second);
	note_use(store, settings);
}

/*
 * 302 and 303 count because a form's handler ends with a redirect. 499 counts because the client hung up,
 * which hides the API's status.
 */
static bool
may_be_success(const char *status)
{
	return status[0] == '2' || is(status, "302") || is(status, "303") || is(status, "499");
}

const struct settings *
history_note(struct history *history, const struct entry *entry, uint32_t file)
{
	struct row *row = table_get(&history->settings, entry->settings, "", "");
	struct settings *settings = row->data;

	if (settings == NULL) {
		settings = row->data = pool_alloc(sizeof *settings);
		settings->id = row->names[0];
	}
	extend(&settings->span, entry->second);
	note_run(history, settings, entry, file);
	settings->guards |= is(entry->mode, "guard");
	if (!is(entry->mode, "")) {
		settings->watched++;
		settings->succeeded += may_be_success(entry->status);
	}
	if (history->newest == NULL || entry->second >= history->newest->span.last)
		history->newest = settings;
	if (settings->options.first == NULL && !is(entry->options, ""))
		take_piece(settings, entry->options);
	if (!is(entry->store, ""))
		note_store(history, settings, entry);
	return settings;
}

static struct options
subtract(const struct options *all, const struct options *others)
{
	struct options rest = {0};

	for (const struct serve_option *each = all->first; each != NULL && others->first != NULL;
	     each = each->next)
		if (!options_have(others, each))
			(void)options_add(&rest, each->name, each->value);
	return rest;
}

static bool
is_assigned(const struct options *options, const struct assignment *wanted)
{
	for (const struct serve_option *option = options->first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (is(each->name, wanted->name) && is(each->place, wanted->place) &&
			    is(each->value, wanted->value))
				return true;
	return false;
}

/*
 * Returns the individual settings that are in *changed but not in *others.  Comparing whole options would be
 * too coarse, because a changed "route" option keeps most of its settings.
 */
static const struct assignment *
subtract_assignments(const struct options *changed, const struct options *others)
{
	const struct assignment *rest = NULL;

	for (const struct serve_option *option = changed->first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (!is_assigned(others, each)) {
				struct assignment *copy = pool_alloc(sizeof *copy);

				*copy = *each;
				copy->next = rest;
				rest = copy;
			}
	return rest;
}

void
history_compare(struct history *history)
{
	for (size_t i = 0; i < history->settings.count; i++) {
		struct settings *settings = history->settings.rows[i]->data;

		settings->newest_options = &history->newest->options;
		settings->removed = subtract(&settings->options, &history->newest->options);
		settings->added = subtract(&history->newest->options, &settings->options);
		settings->lost = subtract_assignments(&settings->removed, &history->newest->options);
		settings->gained = subtract_assignments(&settings->added, &settings->options);
	}
}

static bool
has_own_variable(const char *value)
{
	for (; (value = strchr(value, '$')) != NULL; value++)
		if (strncmp(value, "$http_", 6) != 0 && strncmp(value, "$idempotency_", 13) != 0 &&
		    strncmp(value, "$cookie_", 8) != 0 && strncmp(value, "$host", 5) != 0 &&
		    strncmp(value, "$tenant", 7) != 0)
			return true;
	return false;
}

/*
 * Whether a setting in the list "changes", which comes from *options, may fix a problem on this path.  The
 * setting's name must be in the list "cures", and the setting must be in force on this path under *options.
 * Its value must contain the string "needed" ("" for any value), or a variable that the user may have
 * defined.
 */
static bool
may_cure(const struct options *options, const struct assignment *changes, const char *path, const char *cures,
         const char *needed)
{
	for (const struct assignment *each = changes; each != NULL; each = each->next)
		if (names_have(cures, each->name) && assignment_reaches(each, path) &&
		    (strstr(each->value, needed) != NULL || has_own_variable(each->value)) &&
		    !options_override(options, each, path))
			return true;
	return false;
}

bool
settings_changed(const struct settings *settings, const char *path, const char *cures)
{
	return settings != NULL && (may_cure(settings->newest_options, settings->gained, path, cures, "") ||
	                            may_cure(&settings->options, settings->lost, path, cures, ""));
}

bool
settings_added(const struct settings *settings, const char *path, const char *cures, const char *text)
{
	return settings != NULL && may_cure(settings->newest_options, settings->gained, path, cures, text);
}

static bool
spans_overlap(const struct span *one, const struct span *other)
{
	const struct span *shorter = one->last - one->first < other->last - other->first ? one : other;
	const struct span *longer = shorter == one ? other : one;
	uint64_t twice_middle = (uint64_t)shorter->first + shorter->last;

	return twice_middle > 2 * (uint64_t)longer->first && twice_middle < 2 * (uint64_t)longer->last;
}

static bool
runs_overlap(const struct run *ones, const struct run *others)
{
	for (const struct run *one = ones; one != NULL; one = one->next)
		for (const struct run *other = others; other != NULL; other = other->next)
			if (spans_overlap(&one->span, &other->span))
				return true;
	return false;
}

/*
 * Tells whether the settings belong to two gateways.  Gateways on one machine have the same name, so in a
 * shared log they look like one gateway whose settings keep changing.
 */
static bool
are_of_two_gateways(const struct settings *one, const struct settings *other)
{
	const char *listen = options_find(&one->options, "listen");
	const char *other_listen = options_find(&other->options, "listen");

	if (one->returns > RETURNS_MAX && other->returns > RETURNS_MAX)
		return true;
	return listen != NULL && other_listen != NULL ? !is(listen, other_listen) : listen != other_listen;
}

/*
 * Compares the individual periods of use as well as the overall time spans.  After a rollback from B to A,
 * the span of A encloses the span of B, although the two were never in use at once.
 */
bool
settings_overlap(const struct settings *one, const struct settings *other)
{
	return spans_overlap(&one->span, &other->span) &&
	       (are_of_two_gateways(one, other) || runs_overlap(one->runs, other->runs));
}

bool
stores_overlap(const struct store_log *one, const struct store_log *other)
{
	if (!spans_overlap(&one->span, &other->span))
		return false;
	for (const struct store_use *use = one->uses; use != NULL; use = use->next)
		for (const struct store_use *rival = other->uses; rival != NULL; rival = rival->next)
			if (use->settings == rival->settings ||
			    settings_overlap(use->settings, rival->settings))
				return true;
	return false;
}
