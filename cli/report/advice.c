/* Words the recommendation: the command, what it leaves unguarded, and the warnings. */
#include <stdlib.h>

#include "io/text.h"
#include "report/report.h"

static void
mention(struct words *list, uint64_t count, const char *noun, const char *rest)
{
	if (count > 0)
		ADD(list, "%s %s", count_of(count, noun), rest);
}

static void
warn_of_limits(struct report *report)
{
	struct table *tables[] = {&report->routes,   &report->clients, &report->callers,
	                          &report->refusals, &report->outside, &report->doubts};
	struct words *list = &report->warnings;

	for (size_t i = 0; i < sizeof tables / sizeof(struct table *); i++) {
		table_sort(tables[i]);
		report->folded_names |= tables[i]->count > TABLE_ROWS;
	}
	if (report->folded_names)
		ADD(list, "There are too many names to list. The rest count under \"*\" or \"(other)\".");
	if (report->forgot_keys)
		ADD(list, "Only about a million keys are remembered, so changed credentials, and repeated "
		          "keys that the gateway did not recognise, are lower bounds.");
	if (report->forgot_requests)
		ADD(list, "The duplicates are approximate, because only about a million requests are "
		          "remembered. Pass each log as a file of its own, or shorten --window.");
	if (report->secrets.count > 1)
		ADD(list,
		    "The logs have %zu secrets, so probable duplicates and changed credentials are missed "
		    "between gateways and across restarts. Give all gateways the same --log-secret-file.",
		    report->secrets.count);
	mention(list, report->old, "line",
	        "in the format of Idem 0.3 cannot show clients, keyless duplicates or whether the guard was "
	        "on. Observe again with this version's log format.");
	mention(list, report->rerouted, "request",
	        "reached a location by a pattern or a rewrite. Rules for paths may miss it, so apply them to "
	        "that location.");
}

static void
list_gaps(struct report *report)
{
	const uint64_t *counts = report->counts;
	struct words *list = &report->unguarded;

	mention(list, counts[REQUESTS] - counts[WITH_KEY], "request", "without a key.");
	mention(list, counts[NEW_KEY], "probable duplicate", "under a new key. A retry must keep its key.");
	mention(list, counts[NEW_CALLER], "request",
	        "repeated with a new credential, and so as another caller. Observe again with --token for "
	        "JWTs, or else --whoami.");
	mention(list, counts[OUTSIDE], "key",
	        "on unguarded paths or methods. Observe again with a --guard or --set methods= for them.");
	list = &report->warnings;
	mention(list, counts[LATE], "duplicate",
	        "came more than a window after a success. A guard replays these: if they are meant as new "
	        "operations, they need new keys first.");
	mention(list, counts[DOUBTS], "execution",
	        "left a key in doubt. A guard refuses its retries until you resolve it: see \"idem list "
	        "--state in_doubt\".");
	mention(list, report->held_back, "duplicate",
	        "had no response to replay. A guard still refuses these, so that they are not executed "
	        "twice. "
	        "Raise wait= for in-progress, and max_response= for response-not-kept. For outcome-unknown, "
	        "set in_doubt=ask=URI, or in_doubt=retry on paths where a second execution does no harm.");
	mention(list, report->changed_callers, "request",
	        "repeated a key under another credential or host. A guard answers caller-changed. To replay "
	        "these, pass --token or --whoami; if the hosts are tenants, add $host to the scope.");
	mention(list, report->turned_away, "request",
	        "got 401, 403, 404 or 405 anyway. A guard still refuses these, but with its own status: "
	        "check "
	        "that no client needs the API's answer in order to log in.");
	mention(list, report->outages, "request", "met an outage. A guard still refuses these, with 503.");
	if (counts[GUARDED] > 0 && report->sets.count > 0)
		ADD(list, "A guard was already on. Leave out the rules for refusals that you want.");
	if (counts[GUARDED] > 0 && counts[NEW_CALLER] + counts[REFUSED] > 0)
		ADD(list, "If you change the scope of a guarded path, also by --token or --whoami, keep the "
		          "old one as former_scope= for one ttl. Otherwise retries of earlier requests are "
		          "executed again.");
	if (report->keys_guarded == 0)
		ADD(list, "THIS GUARDS NONE of the logged requests.");
}

static void
append(char **command, const char *before, const char *text)
{
	char *word = NULL;

	if (!set_shell_word(&word, "%s", text) ||
	    !set_text(command, "%s%s%s", *command != NULL ? *command : " ", before, word))
		exit_without_memory();
	free(word);
}

/* Keeps a --set of the user's, but without "observe", unless a rule replaces it. */
static void
append_set(struct report *report, char **command, const char *text)
{
	struct directive own = serve_parse_directive(text);

	for (size_t i = 0; i < report->sets.count; i++) {
		struct directive rule = serve_parse_directive(report->sets.all[i]);

		if (is(own.name, rule.name) && own.path_len == rule.path_len &&
		    strncmp(own.path, rule.path, own.path_len) == 0) {
			if (!is(own.value, rule.value))
				ADD(&report->warnings, "Your --set '%s' is replaced by '%s'.", text,
				    report->sets.all[i]);
			return;
		}
	}
	if (is(own.name, "idempotency") && is(own.value, "keys observe"))
		text = pool_copy(text, strlen(text) - strlen(" observe"));
	append(command, " --set ", text);
}

static char *
write_command(struct report *report, const struct words *observed)
{
	char *command = NULL;

	for (size_t i = 0; i < observed->count; i++) {
		const char *word = observed->all[i],
			   *next = i + 1 < observed->count ? observed->all[i + 1] : "";

		if (is(word, "--observe"))
			i += is(next, "on") || is(next, "off");
		else if (is(word, "--set") && !is(next, ""))
			append_set(report, &command, observed->all[++i]);
		else if (strncmp(word, "--set=", 6) == 0)
			append_set(report, &command, word + 6);
		else if (strncmp(word, "--observe=", 10) != 0)
			append(&command, " ", word);
	}
	append(&command, " --observe ", "off");
	for (size_t i = 0; i < report->sets.count; i++)
		append(&command, " \\\n    --set ", report->sets.all[i]);
	return command;
}

void
report_advise(struct report *report, const struct words *observed, bool for_nginx)
{
	uint64_t refused;

	warn_of_limits(report);
	if (report->counts[OBSERVED] + report->counts[GUARDED] == 0) {
		report->instruction = "No request was observed or guarded, so there is nothing to recommend. "
				      "Check --guard, or observe for longer.";
		return;
	}
	report_make_rules(report);
	list_gaps(report);
	report->command = write_command(report, observed);
	refused = report->outages + report->held_back + report->turned_away + report->changed_callers;
	report->instruction = pool_printf(
		"This refuses %s of the logged requests. It guards %s of the %s with a key, and prevents %s "
		"of %s. %s",
		refused > 0 ? pool_printf("%s (see the warnings)", count_of(refused, NULL)) : "none",
		count_of(report->keys_guarded, NULL), count_of(report->counts[WITH_KEY], NULL),
		count_of(report->preventable, NULL),
		count_of(report->counts[KEYED] + report->counts[KEYLESS], "duplicate"),
		for_nginx ? "Set these directives, with your store's name for \"keys\". Start each new "
			    "location as a copy of the one that serves its path now:"
		: observed->count > 0 ? "Run:"
				      : "Give idem serve these options in place of \"--observe\" (for the "
					"whole command, add \"-- idem serve YOUR OPTIONS\" to idem report):");
}
