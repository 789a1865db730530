/* Words the gateway's own warnings, from their rows in the table of warnings. */
#include "base/bytes.h"
#include "report/report.h"

static bool
has_decision(const struct report *report, const char *code)
{
	for (const struct decision *each = report->decisions; each != NULL; each = each->next)
		if (is(each->code, code))
			return true;
	return false;
}

static struct idem_wording *
word(enum idem_warning warning, const char *subject, const char *path)
{
	struct idem_particulars about = {.subject = idem_bytes_of(subject), .location = idem_bytes_of(path)};
	struct idem_wording *wording = pool_alloc(sizeof *wording);

	idem_warning_word_at(warning, IDEM_HOST_MODULE, &about, wording);
	return wording;
}

static const char *
make_sentences(const struct idem_wording *wording)
{
	const char *lead = is(wording->lead, "") ? "Its finding: " : wording->lead;

	if (is(wording->cure, ""))
		return pool_printf("%s%s.", lead, wording->cause);
	return pool_printf("%s%s. The cure: %s.", lead, wording->cause, wording->cure);
}

/* The rows cure a scope with nginx's variables, which a user of "caller" has never seen. */
static const char *
explain(const struct report *report, const struct finding *finding)
{
	struct idem_wording *wording = word(finding->warning, finding->subject, finding->path);

	if (report_may_name_caller(report) &&
	    names_have(idem_warnings[finding->warning].cured_by, "whoami") &&
	    (strchr(wording->cure, '$') != NULL || strstr(wording->cure, "auth_request") != NULL))
		(void)snprintf(
			wording->cure, sizeof wording->cure,
			"choose a caller that stays the same for one user: \"header NAME\" for fixed keys, "
			"\"oidc ISSUER\" for JWTs, or else \"whoami PATH POINTER\" (docs/warnings.md#%s)",
			finding->code);
	return make_sentences(wording);
}

/* Returns " on /a*, /b*" for this finding and the later ones of its code, or nothing. */
static const char *
list_places(const struct finding *first)
{
	struct words places = {0};
	const char *text = "";

	if (first->warning != IDEM_WARN_COUNT && idem_warnings[first->warning].extent != IDEM_OF_ROUTE)
		return "";
	for (const struct finding *each = first; each != NULL; each = each->next)
		if (is(each->code, first->code) && !is(each->path, "") &&
		    !words_have(&places, show_place(each->path)))
			ADD(&places, "%s", show_place(each->path));
	if (places.count > 0)
		text = pool_printf(" on %s", list_words(&places));
	words_free(&places);
	return text;
}

static void
suggest_options(const struct report *report, struct decision *decision, const struct finding *first)
{
	for (const struct finding *each = first; each != NULL; each = each->next) {
		const char *option, *space;

		if (each->warning != first->warning)
			continue;
		option = word(each->warning, each->subject, each->path)->option;
		decision->place = each->path;
		space = strchr(option, ' ');
		if (space != NULL)
			(void)suggest_option(report, decision, pool_copy(option, (size_t)(space - option)),
			                     space + 1);
	}
}

/* The warning of a later version may be of any harm, so it opens a decision. */
static void
judge_by_row(struct report *report, const struct finding *first)
{
	bool is_known = first->warning != IDEM_WARN_COUNT;
	const char *text = "Its error log has the cause and the cure.";
	struct decision *decision;

	if (is_known)
		text = explain(report, first);
	text = pool_printf("The gateway warned of %s%s. %s", first->code, list_places(first), text);
	if (is_known && !idem_warning_blocks(first->warning)) {
		ADD(&report->warnings, "%s", text);
		return;
	}
	decision = report_add_decision(report, first->code,
	                               pool_printf("Act on the gateway's warning %s", first->code), text);
	if (is_known)
		suggest_options(report, decision, first);
}

static void
ask_about_tenants(struct report *report, const struct finding *finding, const char *source,
                  const char *tenant)
{
	struct decision *decision = report_add_decision(
		report, finding->code, "Tell tenants apart",
		pool_printf(
			"One caller has sent two values of the %s \"%s\". If these are tenants with equal "
			"keys, a guard gives one the other's response, and this report counts that as a "
			"duplicate. If not, accept this.",
			source, finding->subject));

	decision->tenant = tenant;
	decision->place = finding->path;
}

/* About a few warnings, the whole log tells more than their rows do. */
static void
judge_warning(struct report *report, const struct finding *first)
{
	switch (first->warning) {
	case IDEM_WARN_TOKEN_EXPIRES:
		(void)report_judge_jwts(report, &(struct summary){.findings = first});
		break;
	case IDEM_WARN_HEADER_IGNORED:
		ask_about_tenants(report, first, "header", first->subject);
		break;
	case IDEM_WARN_CLAIM_IGNORED:
		ask_about_tenants(report, first, "JWT claim", pool_printf(CLAIM_PREFIX "%s", first->subject));
		break;
	case IDEM_WARN_CALLER_CHANGED:
		if (report->findings[JWT_RENEWED] == NULL && !report->check_changed_caller)
			judge_by_row(report, first);
		break;
	case IDEM_WARN_SETTINGS_CHANGED:
		/* Observing again is meant to change the settings. */
		if (report->counts[GUARDED] > 0)
			judge_by_row(report, first);
		break;
	case IDEM_WARN_KEY_NOT_FOUND: /* see the topic OTHER_KEY */
	case IDEM_WARN_LEVEL_MISSING: /* see report_judge_level() */
		break;
	default:
		judge_by_row(report, first);
	}
}

struct decision *
report_judge_warnings(struct report *report, const struct summary *found)
{
	struct words judged = {0};

	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		if (!words_have(&judged, each->code) && !has_decision(report, each->code)) {
			ADD(&judged, "%s", each->code);
			judge_warning(report, each);
		}
	words_free(&judged);
	return NULL;
}

static bool
lacks_level(const struct report *report)
{
	const char *silenced = options_find(&report->options, "silence");

	for (const struct finding *each = report->findings[GATEWAY_WARNING]; each != NULL; each = each->next)
		if (each->warning == IDEM_WARN_LEVEL_MISSING)
			return true;
	/* Version 0.5.0 has no such warning, but it logs its options. */
	return report->history.newest->lacks_level && report->options.first != NULL &&
	       !options_set_anywhere(&report->options, "defaults") &&
	       (silenced == NULL || !names_have(silenced, idem_warning_code(IDEM_WARN_LEVEL_MISSING)));
}

void
report_judge_level(struct report *report)
{
	if (lacks_level(report))
		report->level_note = make_sentences(word(IDEM_WARN_LEVEL_MISSING, "", ""));
}
