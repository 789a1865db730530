/* Finds the reasons why these logs are not enough evidence for the recommendation. */
#include "admin/values.h"
#include "report/report.h"

static void
judge_files(struct report *report)
{
	for (size_t i = 0; i < report->unread.count; i++)
		(void)report_add_decision(report, "unread", "A file was not read",
		                          pool_printf("%s.", report->unread.all[i]));
}

/* Returns " WORD --a 1 --b 2", or nothing. */
static const char *
list_options(const struct report *report, const char *word, const struct options *options)
{
	const char *text = "";

	for (const struct serve_option *each = options->first; each != NULL && strlen(text) < 400;
	     each = each->next)
		if (option_affects_requests(each))
			text = pool_printf("%s %s", text,
			                   report->file != NULL ? pool_printf("\"%s\"", option_as_line(each))
			                                        : option_as_flag(each));
	return is(text, "") ? "" : pool_printf(" %s%s", word, text);
}

static bool
has_observe(const struct options *options)
{
	for (const struct serve_option *each = options->first; each != NULL; each = each->next)
		if (is(each->name, "observe"))
			return true;
	return false;
}

/*
 * Opens a decision if one gateway still observed while another guarded.  Otherwise, switching the guard on
 * does not count as a change of settings.
 */
static void
judge_modes(struct report *report)
{
	const struct settings *newest = report->history.newest;

	for (size_t i = 0; i < report->history.settings.count; i++) {
		const struct settings *other = report->history.settings.rows[i]->data;
		const struct settings *observer = newest->guards ? other : newest;

		if (other->guards == newest->guards || observer->watched == 0 ||
		    !(has_observe(&other->removed) || has_observe(&other->added)) ||
		    !settings_overlap(other, newest))
			continue;
		(void)report_add_decision(
			report, "settings-differ", "Switch the guard on at every gateway",
			pool_printf(
				"Until %s, a gateway only observed, although the guard had been switched on. "
				"It executes each retry that reaches it, so set observe off there too. "
				"If that is over, or you have gone back to observing on purpose, "
				"leave it out with --since.",
				date_of(observer->span.last)));
		return;
	}
}

static void
judge_settings(struct report *report)
{
	const struct settings *newest = report->history.newest;

	for (size_t i = 0; i < report->history.settings.count; i++) {
		const struct settings *other = report->history.settings.rows[i]->data;
		const char *with = list_options(report, "with", &other->removed),
			   *without = list_options(report, is(with, "") ? "without" : "and without",
		                                   &other->added);
		const char *text = pool_printf("Until %s, a gateway wrote %s%s%s.", date_of(other->span.last),
		                               count_of(other->span.lines, "line"), with, without);

		if (is(with, "") && is(without, ""))
			continue;
		if (settings_overlap(other, newest))
			(void)report_add_decision(
				report, "settings-differ", "Give all gateways the same settings",
				pool_printf("%s The newest settings were in use then too. If these gateways "
			                    "serve different APIs, report on each log by itself. If that is "
			                    "over, leave it out with --since.",
			                    text));
		else
			ADD(&report->warnings, "%s The recommendation starts from the newest settings.",
			    text);
	}
	if (report->outdated.count > 0)
		ADD(&report->warnings,
		    "The verdict leaves out earlier findings that later settings may have cured: %s. The "
		    "newest settings have served %s.",
		    list_words(&report->outdated), count_of(newest->span.lines, "request"));
	if (report->unseen.count > 0)
		(void)report_add_decision(
			report, "not-seen-again", "Observe for longer",
			pool_printf(
				"The settings for callers or keys have changed, and these requests have not "
				"come since: %s. So the log cannot show whether a guard would refuse them.",
				list_words(&report->unseen)));
}

static const char *
name_store(const struct row *row)
{
	return is(row->names[1], "") ? row->names[0] : pool_printf("%s on %s", row->names[0], row->names[1]);
}

static bool
is_directory(const struct row *store)
{
	return strncmp(store->names[0], "lmdb:", 5) == 0;
}

/*
 * Adds a decision for the user about conflicting stores or a memory store.  Judges only stores that are still
 * in use, so that moving to a shared store settles the decision.
 */
static void
judge_stores(struct report *report)
{
	const struct table *stores = &report->history.stores;

	for (size_t i = 0; i < stores->count; i++) {
		const struct row *one = stores->rows[i], *rival = NULL;
		const struct store_log *store = one->data;
		bool replaced = false;

		for (size_t j = 0; j < stores->count && !replaced; j++) {
			const struct row *other = stores->rows[j];

			if (other == one || !is(other->names[2], one->names[2]))
				continue;
			replaced = ((const struct store_log *)other->data)->span.last > store->span.last;
			/*
			 * Two LMDB stores conflict even if one followed the other: after a failover or in a
			 * new container, the new directory lacks the earlier keys.
			 */
			if (stores_overlap(store, other->data) || (is_directory(one) && is_directory(other)))
				rival = other;
		}
		if (!replaced && rival != NULL) {
			(void)report_add_decision(
				report, "stores-differ", "Give all gateways one store",
				pool_printf("%s was served with both %s and %s, so a retry that reaches the "
			                    "other store is executed again. Use one Redis or PostgreSQL. If "
			                    "these are different APIs, report on each log by itself. If it "
			                    "is one directory, accept this.",
			                    show_place(one->names[2]), name_store(one), name_store(rival)));
			return;
		}
		if (!replaced && is(one->names[0], "memory:")) {
			(void)report_add_decision(
				report, "memory-store", "Choose a store that survives a restart",
				"The memory store loses its keys when the gateway stops, so a retry after a "
				"restart is executed again. Use LMDB, Redis or PostgreSQL "
				"(docs/operate/stores.md).");
			return;
		}
	}
}

/*
 * Adds a decision for the user if the ttl is too short.  A number without a unit means seconds, whereas
 * people tend to mean hours or days.
 */
static void
judge_ttl(struct report *report, const struct assignment *ttl)
{
	bool has_unit = ttl->value[strspn(ttl->value, "0123456789")] != '\0';
	const char *time = has_unit ? ttl->value : pool_printf("%ss", ttl->value);
	uint64_t ms;

	if (idem_read_time(time, &ms) && ms <= TTL_MIN_MS)
		(void)report_add_decision(
			report, "ttl-short", "Keep keys for longer",
			pool_printf("The ttl is only %s for %s, so a later retry is executed again. Set one "
		                    "such as 24h.",
		                    time, is(ttl->place, "") ? "all paths" : show_place(ttl->place)));
}

static void
judge_ttls(struct report *report)
{
	for (const struct serve_option *option = report->options.first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (is(each->name, "ttl"))
				judge_ttl(report, each);
}

/*
 * Checks that the gateway ran with the options of the user's command.  Compares only the options that decide
 * whom a guard refuses, and what it leaks or repeats.
 */
static void
judge_command(struct report *report)
{
	static const char *const names[] = {"scope",    "token",  "whoami", "guard",
	                                    "contract", "caller", "route"};
	const struct settings *newest = report->history.newest;

	if (newest->options.first == NULL && !is(newest->id, ""))
		(void)report_add_decision(
			report, "options-unknown", "Pass more of the log",
			"These lines lack the gateway's options, or a collector has changed them. The "
			"gateway adds them to one line of each second, so do not filter the log.");
	for (const struct serve_option *given = report->options.first;
	     newest->options.first != NULL && given != NULL; given = given->next)
		for (size_t i = 0; i < sizeof names / sizeof *names; i++)
			if (given->reason == NULL && is(given->name, names[i]) &&
			    !options_have(&newest->options, given) &&
			    !options_have(&newest->options,
			                  &(struct serve_option){.name = given->name, .value = WITHHELD}))
				(void)report_add_decision(
					report, "not-observed",
					pool_printf("Observe with this --%s first", given->name),
					pool_printf("Your command has %s, but the gateway did not. So the "
				                    "log cannot show whom that would refuse.",
				                    option_as_flag(given)));
}

void
report_judge_evidence(struct report *report)
{
	judge_files(report);
	judge_settings(report);
	judge_modes(report);
	judge_stores(report);
	judge_ttls(report);
	judge_command(report);
}
