/* What idem check prints. */
#include "check/report.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check/judge.h"
#include "check/mask.h"
#include "check/unique.h"
#include "io/exit_code.h"
#include "io/message.h"
#include "io/show.h"

static const struct {
	const char *text, *in_json, *color;
	enum exit_code code;
} verdicts[VERDICT_COUNT] = {
	[PASSED] = {"passed", "passed", "\033[32m", EXIT_DONE},
	[FAILED] = {"failed", "failed", "\033[1;31m", EXIT_NO},
	[UNTOLD] = {"inconclusive", "cannot_be_told", "\033[33m", EXIT_UNTOLD},
};

struct results {
	struct finding findings[RULE_COUNT];
	unsigned counts[VERDICT_COUNT];
	enum verdict verdict;
};

/* Returns the URL with its path masked, because the path may hold a token, as in chat webhooks. */
static const char *
url_text(const char *url)
{
	const char *host = strstr(url, "://") + 3, *path = host + strcspn(host, "/");

	return pool_printf("%.*s%s", (int)(path - url), url, masked(unique_shown(path)));
}

void
report_plan(const struct plan *plan)
{
	const struct request *request = &plan->options->request;

	(void)fprintf(stderr, "This sends at most %u real requests, and the API may execute each of them:\n",
	              plan->limit);
	(void)fprintf(stderr, "  %s %s%s\n", request->method, url_text(request->url),
	              request->query.len > 0 ? "?***" : "");
	(void)fprintf(stderr, "  with keys in %s", place_text(plan->key_place));
	if (plan->omitted[RULE_OTHER_BODY] == NULL)
		(void)fprintf(stderr, "; up to %u with %s", rules[RULE_OTHER_BODY].requests, plan->change);
	(void)fputc('\n', stderr);
	if (plan->options->has_unique)
		(void)fputs("  with a new number for " UNIQUE " in each operation\n", stderr);
}

static void
clear_progress(void)
{
	if (isatty(STDERR_FILENO) != 0)
		(void)fputs("\r\033[K", stderr);
	(void)fflush(stderr);
}

static bool
wants_color(void)
{
	const char *no_color = getenv("NO_COLOR"), *terminal = getenv("TERM");

	return isatty(STDOUT_FILENO) != 0 && (no_color == NULL || no_color[0] == '\0') && terminal != NULL &&
	       strcmp(terminal, "dumb") != 0;
}

/*
 * Whether to print the rule's fix.  If the retry rule failed, there is no guard, which explains all other
 * failures.  If the race failed, the API claims keys too late, which also explains a failure after a hang-up.
 */
static bool
needs_own_fix(const struct results *results, enum rule rule)
{
	const struct finding *findings = results->findings;

	return findings[rule].verdict == FAILED && !findings[rule].has_own_cause &&
	       (rule == RULE_RETRY || findings[RULE_RETRY].verdict != FAILED) &&
	       (rule != RULE_HANG_UP || findings[RULE_RACE].verdict != FAILED);
}

/*
 * Prints the rules that were not tried.  They get a separate line, because scripts parse the line of counts.
 */
static void
print_not_tried(const struct plan *plan)
{
	const char *names = "";
	unsigned count = 0;

	for (size_t rule = 0; rule < RULE_COUNT; rule++)
		if (plan->omitted[rule] != NULL)
			names = pool_printf("%s%s%s", names, count++ > 0 ? ", " : "", rules[rule].name);
	if (count > 0)
		(void)printf("%u not tried: %s.\n", count, names);
	if (plan->omitted[RULE_OTHER_CALLER] != NULL && !plan->options->terms.events)
		(void)puts("Only --other-caller shows whether one caller can get another's response.");
}

static void
print_text(const struct trial *trial, const struct results *results)
{
	const char *const *omitted = trial->plan->omitted;
	bool color = wants_color();

	(void)putchar('\n');
	for (size_t rule = 0; rule < RULE_COUNT; rule++) {
		const struct finding *finding = &results->findings[rule];

		if (omitted[rule] == NULL)
			(void)printf("%s%-14s%s  %-14s  %s\n", color ? verdicts[finding->verdict].color : "",
			             verdicts[finding->verdict].text, color ? "\033[0m" : "",
			             rules[rule].name, finding->evidence);
	}
	for (size_t rule = 0; rule < RULE_COUNT; rule++)
		if (omitted[rule] != NULL)
			(void)printf("%-14s  %-14s  %s\n", "not tried", rules[rule].name, omitted[rule]);
	(void)printf("\n%u passed, %u failed, %u inconclusive, after %u requests.\n", results->counts[PASSED],
	             results->counts[FAILED], results->counts[UNTOLD], trial->sent);
	print_not_tried(trial->plan);
	if (trial->effects.trouble != NULL)
		(void)printf("Note: %s.\n", trial->effects.trouble);
	for (enum rule rule = 0; rule < RULE_COUNT; rule++)
		if (needs_own_fix(results, rule))
			(void)printf("To fix %s: %s\n", rules[rule].name, rules[rule].fix);
}

static bool
print_json(const struct trial *trial, const struct results *results)
{
	const struct plan *plan = trial->plan;
	json_t *tried = json_array(), *omitted = json_array();
	int failures = 0;

	for (size_t rule = 0; rule < RULE_COUNT; rule++) {
		const struct finding *finding = &results->findings[rule];

		if (plan->omitted[rule] != NULL)
			failures += json_array_append_new(omitted,
			                                  json_pack("{s:s,s:s}", "rule", rules[rule].name,
			                                            "reason", plan->omitted[rule]));
		else
			failures += json_array_append_new(
				tried,
				json_pack("{s:s,s:s,s:s,s:s,s:s?}", "rule", rules[rule].name, "demand",
			                  rules[rule].demand, "verdict", verdicts[finding->verdict].in_json,
			                  "evidence", finding->evidence, "key",
			                  trial->fixed_key ? NULL : finding->step->key));
	}
	if (failures != 0)
		exit_without_memory();
	return show_json(json_pack("{s:s,s:s?,s:i,s:i,s:b,s:s?,s:o,s:o}", "verdict",
	                           verdicts[results->verdict].in_json, "contract", plan->options->terms.name,
	                           "requests", (int)trial->sent, "request_limit", (int)plan->limit, "counted",
	                           trial->effects.trouble == NULL, "note", trial->effects.trouble, "rules",
	                           tried, "not_tried", omitted));
}

int
report_verdicts(const struct trial *trial)
{
	struct results results = {0};

	for (enum rule rule = 0; rule < RULE_COUNT; rule++)
		if (trial->plan->omitted[rule] == NULL) {
			results.findings[rule] = judge(trial, rule);
			results.counts[results.findings[rule].verdict]++;
		}
	results.verdict = results.counts[FAILED] > 0 ? FAILED : results.counts[UNTOLD] > 0 ? UNTOLD : PASSED;
	clear_progress();
	if (!trial->plan->options->json)
		print_text(trial, &results);
	else if (!print_json(trial, &results))
		return EXIT_NO;
	return (int)verdicts[results.verdict].code;
}

/*
 * Remembers every value of the body for masking, because any may be a secret.  This is needed only before
 * printing a server's message, which could repeat a value.
 */
static void
remember_body(const struct request *request)
{
	struct fields fields = request_fields(request);

	if (fields.count == 0 || fields.partial)
		mask_remember(
			pool_copy(request->body.data, request->body.len < 65536 ? request->body.len : 65536));
	for (size_t i = 0; i < fields.count; i++)
		mask_remember(fields.at[i].value);
}

/* Only an error's own description is shown: the rest of a body may hold anything. */
static const char *
server_message(const struct reply *reply)
{
	static const char *const names[] = {"message detail description", "error title text code"};
	const struct fields *fields = &reply->fields;

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		for (const struct field *field = fields->at; field < fields->at + fields->count; field++)
			if (field->is_string && field->value[0] != '\0' &&
			    name_has_word(name_leaf(field->name), names[i]))
				return pool_printf(" (\"%s\")", masked(field->value));
	return "";
}

const char *
report_first_failure(const struct trial *trial)
{
	const struct reply *reply = trial->baseline.first;
	const char *advice = "Every check needs a request that succeeds: try it with curl first";

	if (reply->status == 0)
		return pool_printf(
			reply->sent
				? "the first request got no complete response, and may have been executed: %s"
				: "the API cannot be reached: %s",
			reply->error);
	remember_body(&trial->plan->options->request);
	if (reply->detour == DETOUR_LOGIN)
		advice = trial->plan->options->count_command != NULL ||
		                         (reply->status != 302 && reply->status != 303)
		                 ? "Give valid credentials with -b, -H or -u"
		                 : "Give valid credentials with -b, -H or -u; if a successful request also "
		                   "redirects to that page, pass --count to show that it was executed";
	else if (reply->undone)
		advice = "According to the contract, the response's body says that the work was not "
			 "completed: check a request that succeeds at once";
	else if (is_accepted(&trial->baseline, reply))
		advice = pool_printf(
			"That response may be a refusal, so check the credentials and the body. Also, %s",
			trial->effects.trouble);
	else if (reply->status == 409 && !trial->plan->options->has_unique)
		advice = pool_printf("%s, and put " UNIQUE " in each name that must be new", advice);
	else if (reply->status / 100 == 3)
		advice = "Redirects are not followed: give the final URL";
	else if (reply->status == 401 || reply->status == 403)
		advice = trial->fixed_key ? "Check the signature, which may have expired"
		                          : "Give valid credentials with -H or -u";
	else if (reply->status == 429)
		advice = "Try again later";
	else if (reply->status == 415)
		advice = "Give the Content-Type with -H";
	return pool_printf("the first request got %s%s. %s", reply_text(trial, reply), server_message(reply),
	                   advice);
}

void
report_error(const struct check_options *options, unsigned sent, const char *error)
{
	say("%s", error);
	if (options->json)
		(void)show_json(json_pack("{s:s,s:i}", "error", error, "requests", (int)sent));
}
