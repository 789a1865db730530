/*
 * Judges the gateway's configuration file as it is now: whether the gateway has loaded it, and what it would
 * do to the logged requests.
 */
#include <limits.h>
#include <stdlib.h>

#include "admin/values.h"
#include "report/report.h"
#include "serve/control.h"

/* These options do not change how a request is answered.  All others may. */
#define OPERATING_OPTIONS                                                                                    \
	"config listen status policy admin admin-token-file admin-tls admin-tls-key jwks-refresh "           \
	"upstream-idle upstream-age drain-delay shutdown-timeout unguarded-shutdown-timeout log-format "     \
	"log-file log-secret-file workers user nginx module"

static const char *
choose_file(const struct report *report, const char *logged)
{
	if (report->given_file != NULL)
		return report->given_file;
	if (serve_has_safe_config())
		return CONFIG_FILE;
	return serve_is_config(logged) ? logged : NULL;
}

void
report_read_file(struct report *report)
{
	const struct options *logged = &report->history.newest->options;
	const char *path;
	char absolute[PATH_MAX];

	report->file = report->for_nginx ? NULL : options_find(logged, "config");
	if (!file_is_marked_in(logged) || report->for_nginx) {
		if (report->file != NULL || report->given_file != NULL)
			report->file_note = "The log does not say which settings came from the file, so the "
					    "report judges "
					    "only the logged ones. \"idem doctor\" compares the file with a "
					    "running gateway.";
		return;
	}
	path = choose_file(report, report->file);
	if (path != NULL && realpath(path, absolute) != NULL)
		path = pool_printf("%s", absolute);
	report->written = path != NULL ? file_read(path, logged) : NULL;
	if (report->written != NULL)
		report->file = path;
	else if (path != NULL)
		report->file_note =
			pool_printf("%s cannot be loaded here, so the report judges only the logged "
		                    "settings. \"idem serve --check\" names the error.",
		                    path);
	else
		report->file_note =
			pool_printf("%s is not here, so the report judges only the logged settings. "
		                    "Name a copy with --config.",
		                    report->file);
}

/* ---- differences ---- */

static void
count_difference(void *count, const char *text, const char *cure)
{
	(void)text;
	(void)cure;
	++*(size_t *)count;
}

/*
 * Asks whether a gateway on this machine has loaded the file, because the log shows a reload only with the
 * next request.
 */
static bool
is_loaded_here(const char *path)
{
	size_t differences = 0;

	return control_tell_differences(path, count_difference, &differences) > 0 && differences == 0;
}

static bool
lacks_effective_option(const struct options *options, const struct options *others)
{
	for (const struct serve_option *each = others->first; each != NULL; each = each->next)
		if (!names_have(OPERATING_OPTIONS, each->name) && !options_have(options, each))
			return true;
	return false;
}

static void
judge_differences(struct report *report)
{
	const struct options *logged = &report->history.newest->options, *written = &report->written->options;
	const char *cure = "Run \"idem reload\" on each gateway. If you have done so, pass a log with later "
			   "requests.";
	char *sum = NULL;

	if (report->difference.removed.count + report->difference.added.count == 0)
		return;
	if (!comparison_sum_up(&report->difference, &sum))
		exit_without_memory();
	report->file_note =
		pool_printf("The gateway of the newest request differs from %s: %s.", report->file, sum);
	free(sum);
	report->is_outdated = is_loaded_here(report->file);
	if (report->is_outdated)
		report->file_note = pool_printf("%s The gateway on this machine has loaded the file since.",
		                                report->file_note);
	else if (lacks_effective_option(logged, written) || lacks_effective_option(written, logged))
		(void)report_add_decision(report, "not-loaded", "Load the file",
		                          pool_printf("What you have written is not in force%s. %s",
		                                      report->history.newest->guards
		                                              ? ""
		                                              : ", and retries still reach your API",
		                                      cure));
	else
		report->file_note = pool_printf("%s %s", report->file_note, cure);
}

/* ---- risks ---- */

static void
add_risks(struct report *report, const struct comparison *comparison, const char *when, struct words *cures)
{
	for (size_t i = 0; i < comparison->risks.count; i++) {
		const char *cure = restore_masks(comparison->cures.all[i]);

		if (words_have(cures, cure))
			continue;
		ADD(cures, "%s", cure);
		(void)report_add_decision(report, "retries-repeated",
		                          "Keep earlier requests from running twice",
		                          pool_printf("%s, %s. The cure: %s.", when,
		                                      restore_masks(comparison->risks.all[i]), cure));
	}
}

static bool
may_have_records(const struct report *report, const struct settings *settings)
{
	const char *ttl = options_find(&settings->options, "ttl");
	uint64_t ttl_ms;

	if (ttl == NULL || !idem_read_time(ttl, &ttl_ms))
		ttl_ms = DAY_S * 1000ULL;
	return settings->guards && report->last - settings->span.last < ttl_ms / 1000;
}

/*
 * Asks the user to decide on each change after which retries could be executed again.  Also compares the
 * configuration file with earlier settings, because a change of callers or keys that is already loaded stays
 * a risk until the earlier records expire.
 */
static void
judge_risks(struct report *report)
{
	struct words cures = {0};

	add_risks(report, &report->difference, "With this file", &cures);
	for (size_t i = 0; i < report->history.settings.count; i++) {
		const struct settings *earlier = report->history.settings.rows[i]->data;
		struct comparison comparison;

		if (earlier == report->history.newest || earlier->options.first == NULL ||
		    !may_have_records(report, earlier))
			continue;
		if (!file_compare(report->written, &earlier->options, &comparison))
			report->failed = true;
		else if (comparison.changes_ids)
			add_risks(report, &comparison,
			          pool_printf("Compared with the settings until %s",
			                      date_of(earlier->span.last)),
			          &cures);
		comparison_free(&comparison);
	}
	words_free(&cures);
}

void
report_judge_file(struct report *report)
{
	if (report->written == NULL)
		return;
	if (!file_compare(report->written, &report->history.newest->options, &report->difference)) {
		report->failed = true;
		return;
	}
	judge_differences(report);
	judge_risks(report);
}

/* ---- requests without keys ---- */

static bool
has_same_value(const struct report *report, const struct stint *stint, const char *place, const char *name)
{
	const char *then = options_find_at(&stint->settings->options, stint->place, name);
	const char *now = options_find_at(&report->options, place, name);

	return then != NULL && now != NULL ? is(then, now) : then == now;
}

/*
 * Tells whether these requests without a key passed only because of the settings at that time.  Either keys
 * were optional, or some requests were unguarded and the settings have since changed.
 */
static bool
was_lenient(const struct report *report, const struct stint *stint)
{
	const struct options *then = &stint->settings->options;
	const char *required = options_find_at(then, stint->place, "required");

	if (stint->counts[OBSERVED] + stint->counts[GUARDED] < stint->counts[REQUESTS])
		return then->first != NULL && lacks_effective_option(then, &report->written->options);
	return required != NULL && is(required, "off");
}

/*
 * Counts the requests without a key that the file would refuse.  Skips requests served under another key
 * setting or contract, because the file's settings might have found a key in them.  Returns 0 if this route
 * has had no request without a key in the log's last day, assuming that the clients have been fixed.
 */
static uint64_t
count_keyless(const struct report *report, const struct route_log *log, const char *place)
{
	uint64_t count = 0;

	if (report->last - log->last_keyless >= DAY_S)
		return 0;
	for (const struct stint *each = log->stints; each != NULL; each = each->next)
		if (each->keyless > 0 && was_lenient(report, each) &&
		    has_same_value(report, each, place, "key") &&
		    has_same_value(report, each, place, "contract"))
			count += each->keyless;
	return count;
}

static void
keep_keys_optional(struct report *report, struct decision *decision, const char *place)
{
	if (is_route(place)) {
		report_change_route(report, &decision->options, place, "required", "off");
		report_change_route(report, &report->route_rules, place, "required", "off");
	} else if (!words_have(&report->sets, "required=off")) {
		(void)options_add(&decision->options, "set", "required=off");
		ADD(&report->sets, "required=off");
	}
}

/*
 * Returns a text that lists the routes with refusals.  The table has a row for each route on which the
 * configuration file requires a key.  REQUESTS counts the route's requests, and REFUSED those that the file
 * would refuse.
 */
static const char *
list_refused(const struct table *demands)
{
	struct words routes = {0};
	const char *text;

	for (size_t i = 0; i < demands->count; i++) {
		const struct row *route = demands->rows[i];

		if (route->counts[REFUSED] > 0)
			ADD(&routes, "%s of %s on %s", count_of(route->counts[REFUSED], NULL),
			    count_of(route->counts[REQUESTS], "request"), route->names[0]);
	}
	text = list_words(&routes);
	words_free(&routes);
	return text;
}

void
report_judge_keyless(struct report *report)
{
	bool is_accepted = words_have(&report->accepted, "keys-missing");
	struct decision *decision = NULL;
	struct table *demands = pool_alloc(sizeof *demands);

	for (size_t i = 0; report->written != NULL && i < report->routes.count; i++) {
		const struct row *route = report->routes.rows[i];
		const struct route_log *log = route->data;
		const char *place = file_find_key_demand(report->written, log->method, log->path);
		struct row *demand;
		uint64_t count;

		if (place == NULL)
			continue;
		count = count_keyless(report, log, place);
		demand = table_get(demands, is_route(place) ? place : route->names[0], "", "");
		demand->counts[REQUESTS] += route->counts[REQUESTS];
		demand->counts[REFUSED] += count;
		if (count == 0)
			continue;
		if (decision == NULL)
			decision = report_add_decision(report, "keys-missing",
			                               "Keep clients without keys working", "");
		examples_join(&decision->examples, &log->keyless, EXAMPLES_PER_DECISION);
		if (is_accepted)
			report->keyless_refused += count;
		else
			keep_keys_optional(report, decision, place);
	}
	if (decision != NULL)
		decision->text =
			pool_printf("The file requires a key, so it answers 400 to requests that worked "
		                    "without one: %s. Keep keys optional until these clients send them. "
		                    "If they do by now, leave the older lines out with --since.",
		                    list_refused(demands));
}
