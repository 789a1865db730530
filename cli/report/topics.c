/* The table of topics, with the functions that turn each topic's findings into decisions. */
#include <idem/judge.h>

#include "admin/causes.h"
#include "report/report.h"

/* The largest body limit to suggest.  A cap is needed, because any client can announce a body of any size. */
#define BODY_MB_MAX 1024

/*
 * Returns the statuses that currently release a key, plus the error statuses after which a retry succeeded on
 * this path.
 */
static const char *
list_retryable(const struct report *report, const struct finding *findings, const char *path)
{
	const struct idem_statuses *usual = &idem_judge_rules_default.not_executed;
	const char *own = options_find_at(&report->options, path, "retryable"),
		   *list = own != NULL && !is(own, "none") ? pool_printf(" %s", own) : "";

	for (size_t i = 0; own == NULL && i < usual->count; i++)
		list = pool_printf("%s %u", list, usual->entries[i]);
	for (const struct finding *each = findings; each != NULL; each = each->next)
		if (is(each->path, path) && strstr(list, each->subject) == NULL)
			list = pool_printf(" %s%s", each->subject, list);
	return list + 1;
}

static struct decision *
judge_errors(struct report *report, const struct summary *found)
{
	struct decision *decision;

	decision = report_add_decision(
		report, "errors-replayed", pool_printf("Decide whether a %s has an effect", found->subjects),
		pool_printf("%s succeeded as the retry of a %s. A guard records that error, so these clients "
	                    "will get the %s again. If it can follow an effect, that is right, so accept "
	                    "this. If it never does, let the API send \"Idempotency-Outcome: not-executed\" "
	                    "with it.",
	                    found->requests, found->subjects, found->subjects));
	decision->risk =
		"Risky, and only for an API that you cannot change: this releases the key after every "
		"such error, so an effect before the error is repeated. With such a list, "
		"Retry-After no longer releases a 503.";
	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		suggest_setting(report, decision, each, "retryable",
		                list_retryable(report, found->findings, each->path));
	return decision;
}

/*
 * Returns advice on keys in doubt, and on their most frequent cause.  That cause is in the first row of
 * report->doubts, which is sorted.
 */
static const char *
advise_on_doubts(const struct report *report)
{
	const char *text =
		pool_printf("A key in doubt stays blocked until somebody resolves it, even if its first try "
	                    "never ran. Let Idem ask your API with %s, or accept this and resolve such keys "
	                    "by hand (docs/operate/doubts.md).",
	                    report->for_nginx ? "ask=URI" : "\"ask /PATH\"");
	struct idem_cause_advice advice;

	if (report->doubts.count == 0)
		return text;
	advice = idem_cause_explain_for(report_choose_words(report), report->doubts.rows[0]->names[0]);
	return pool_printf("%s You can also remove the main cause: %s %s", text, advice.meaning, advice.cure);
}

static bool
asks_at(const struct report *report, const char *place)
{
	const char *way = options_find_at(&report->options, place, "in_doubt");

	return way != NULL && strstr(way, "ask=") != NULL;
}

static bool
has_subject(const struct summary *found, const char *subject)
{
	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		if (is(each->subject, subject))
			return true;
	return false;
}

static struct decision *
judge_blocked_retries(struct report *report, const struct summary *found)
{
	struct decision *decision = report_add_decision(
		report, "retries-blocked", "Decide what a retry gets if there is no response to replay",
		pool_printf("%s would get %s.", found->requests, found->subjects));

	if (has_subject(found, NOT_KEPT_UNFRAMED))
		decision->text = pool_printf(
			"%s A response that ends only with its connection may have been cut short. Let the "
			"API "
			"send Content-Length, or set %s if it never dies in the middle of a response.",
			decision->text, report->for_nginx ? "clean_close=on" : "\"clean-close on\"");
	if (has_subject(found, "response-not-kept"))
		decision->text =
			pool_printf("%s Raise the setting %s to keep larger responses.", decision->text,
		                    report->for_nginx ? "max_response" : "max-response");
	if (has_subject(found, "outcome-unknown"))
		decision->text = pool_printf("%s %s", decision->text, advise_on_doubts(report));
	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		if (is(each->subject, "outcome-unknown") && !asks_at(report, each->path)) {
			suggest_setting(report, decision, each, "in_doubt", "ask=/PATH/OF/LOOKUP");
			suggest_setting(report, decision, each, "ask_proof", "strict");
		}
	return decision;
}

static struct decision *
judge_missed(struct report *report, const struct summary *found)
{
	return report_add_decision(
		report, "duplicates-missed", "Find out why retries were not recognized",
		pool_printf("%s repeated a key unnoticed, so a guard would execute these "
	                    "again. Check that %s covers their paths and methods, and that "
	                    "all gateways share one store that keeps its keys. If an operator has released "
	                    "these keys, accept this.",
	                    found->requests, report_name_guard(report)));
}

static struct decision *
judge_bodies(struct report *report, const struct summary *found)
{
	uint64_t megabytes = (found->largest >> 20) + 1;

	return suggest_option(
		report,
		report_add_decision(report, "body-too-large", "Allow larger bodies",
	                            pool_printf("The gateway refuses %s with 413, or will after the dry "
	                                        "run.%s If you want that limit, accept this.",
	                                        found->requests,
	                                        found->largest > 0
	                                                ? pool_printf(" The largest body had %s.",
	                                                              count_of(found->largest, "byte"))
	                                                : "")),
		"set",
		pool_printf("server client_max_body_size=%" PRIu64 "m",
	                    found->largest > 0 && megabytes < BODY_MB_MAX / 2 ? 2 * megabytes : BODY_MB_MAX));
}

static struct decision *
judge_headers(struct report *report, const struct summary *found)
{
	return suggest_option(
		report,
		report_add_decision(report, "header-too-large", "Allow longer headers",
	                            pool_printf("The gateway itself refused %s because of a long URI "
	                                        "or header. If you want that limit, accept this.",
	                                        found->requests)),
		"set", "server large_client_header_buffers=4 128k");
}

static struct decision *
judge_timeouts(struct report *report, const struct summary *found)
{
	return suggest_option(
		report,
		report_add_decision(
			report, "timeout", "Wait longer for the API",
			pool_printf("The gateway itself ended %s with 504, because the API was silent "
	                            "for too long. Allow more time than your slowest request takes.",
	                            found->requests)),
		"upstream-timeout", pool_printf("%" PRIu64 "m", 5 * (found->largest / 150 + 1)));
}

static struct decision *
judge_http2(struct report *report, const struct summary *found)
{
	const char *upstream = options_find(&report->options, "upstream");
	struct decision *decision = report_add_decision(
		report, "grpc", "Serve gRPC clients",
		pool_printf("The gateway itself failed %s in gRPC or cleartext HTTP/2, which it speaks only "
	                    "%s. If the API has other clients too, give gRPC a gateway of its own. If it has "
	                    "no gRPC, these were probably scanners, so accept this.",
	                    found->requests,
	                    report->for_nginx ? "with grpc_pass" : "with a grpc:// or grpcs:// upstream"));

	return !report->for_nginx && upstream != NULL && strncmp(upstream, "http", 4) == 0
	               ? suggest_option(report, decision, "upstream", pool_printf("grpc%s", upstream + 4))
	               : decision;
}

static struct decision *
judge_malformed(struct report *report, const struct summary *found)
{
	ADD(&report->warnings, "The gateway itself refused %s as malformed or incomplete, with 400.",
	    found->requests);
	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		examples_join(&report->refused, &each->examples, EXAMPLES_PER_DECISION);
	return NULL;
}

static struct decision *
judge_missing_responses(struct report *report, const struct summary *found)
{
	ADD(&report->warnings, "%s got no valid response from the API. The gateway's error log says why.",
	    found->requests);
	return NULL;
}

static struct decision *
judge_key_headers(struct report *report, const struct summary *found)
{
	const char *key = options_find(&report->options, "key");
	size_t added = 0;

	key = pool_printf("key=%s ", key != NULL ? key : "$http_idempotency_key");
	for (const struct finding *each = found->findings; each != NULL && added < NAMES_SHOWN;
	     each = each->next) {
		const char *variable = pool_printf("%s ", header_variable(each->subject));

		if (strstr(key, variable) == NULL) {
			key = pool_printf("%sor %s", key, variable);
			added++;
		}
	}
	return suggest_option(
		report,
		report_add_decision(report, "key-not-found", "Read the key from another header",
	                            pool_printf("%s had no key, but the header %s. If a retry repeats "
	                                        "its value, take it as the key. If not, accept this.",
	                                        found->requests, found->subjects)),
		"set", pool_copy(key, strlen(key) - 1));
}

static struct decision *
judge_contracts(struct report *report, const struct summary *found)
{
	struct decision *decision;

	decision = report_add_decision(
		report, "contract", "Select the contract of these senders",
		pool_printf("%s had the headers of %s. Without that contract, repeated "
	                    "deliveries are executed again (docs/reference/contracts.md).",
	                    found->requests, found->subjects));
	for (const struct finding *each = found->findings; each != NULL; each = each->next)
		suggest_setting(report, decision, each, "contract", each->subject);
	return decision;
}

/*
 * Whether the finding's route has or needs another contract, such as one for webhooks.  It then cannot get
 * double-submit, because a route has only one contract.
 */
static bool
has_other_contract(const struct report *report, const struct finding *finding)
{
	for (const struct finding *each = report->findings[OTHER_CONTRACT]; each != NULL; each = each->next)
		if (is(each->path, finding->path))
			return true;
	return options_find_at(&report->options, finding->path, "contract") != NULL;
}

/*
 * Lists the contract double-submit as optional (report->offer) instead of recommending it, because only the
 * user knows whether equal requests are intended.
 */
static struct decision *
offer_double_submit(struct report *report, const struct summary *found)
{
	struct decision *offer = pool_alloc(sizeof *offer);
	struct words routes = {0};
	uint64_t count = 0;

	for (const struct finding *each = found->findings; each != NULL; each = each->next) {
		if (each->route == NULL || has_other_contract(report, each))
			continue;
		if (report->for_nginx)
			suggest_setting(report, offer, each, "contract", "double-submit");
		else
			report_change_route(report, &offer->options, each->route, "contract",
			                    "double-submit");
		ADD(&routes, "%s on %s", count_of(each->count, NULL), each->route);
		count += each->count;
	}
	if (count > 0) {
		offer->code = "double-submit";
		offer->title = "Stop double clicks, which have no key";
		offer->text = pool_printf("The contract double-submit would have stopped about %s of %s: %s. "
		                          "With it, two equal requests of one caller count as one, even if "
		                          "both were intended. That figure assumes a window of five seconds, "
		                          "but an unverified caller has half a second by default. "
		                          "So choose it for each route, and not for a login or a button that "
		                          "adds one more item. For a checkout, prefer the contract checkout "
		                          "(docs/guides/double-submit.md).",
		                          count_of(count, NULL),
		                          count_of(report->counts[KEYLESS], "probable duplicate"),
		                          list_words(&routes));
		report->offer = offer;
	}
	words_free(&routes);
	return NULL;
}

const struct topic_row topics[TOPICS] = {
	[TENANTS] = {report_judge_tenants, "host-ignored", .cures = TENANT_CURES},
	[JWT_RENEWED] = {report_judge_jwts, "token-expires", .cures = CALLER_CURES},
	[CREDENTIAL_RENEWED] = {report_judge_credentials, "caller-changed", .cures = CALLER_CURES},
	[GATEWAY_WARNING] = {report_judge_warnings, "", .cures = CALLER_CURES},
	[CREDENTIAL_IGNORED] = {report_judge_shared_scopes, "credential-ignored", .cures = CALLER_CURES},
	[ERROR_RETRIED] = {judge_errors, "errors-replayed", .cures = "outcome retryable correctable",
                           .is_cured_by_route = true},
	[RETRY_BLOCKED] = {judge_blocked_retries, "retries-blocked", .cures = "max_response",
                           .is_cured_by_route = true},
	[DUPLICATE_MISSED] = {judge_missed, "duplicates-missed", .cures = "guard route methods store ttl"},
	[BODY_TOO_LARGE] = {judge_bodies, "body-too-large", .cures = "client_max_body_size",
                            .failure = "body-too-large", .is_refusal = true},
	[HEADER_TOO_LARGE] = {judge_headers, "header-too-large", .cures = "large_client_header_buffers",
                              .failure = "header-too-large", .is_refusal = true},
	[TIMEOUT] = {judge_timeouts, "timeout",
                     .cures = "upstream upstream-timeout proxy_read_timeout grpc_read_timeout",
                     .failure = "timeout", .is_refusal = true},
	[HTTP2] = {judge_http2, "grpc", .cures = "upstream", .failure = "http2", .is_refusal = true},
	[MALFORMED] = {judge_malformed, "", .cures = "", .failure = "malformed", .is_refusal = true},
	[NO_RESPONSE] = {judge_missing_responses, "no-response", .cures = API_CURES,
                         .failure = "no-response"},
	[OTHER_KEY] = {judge_key_headers, "key-not-found", .cures = "key contract"},
	[OTHER_CONTRACT] = {judge_contracts, "contract", .cures = "contract", .is_cured_by_route = true},
	[DOUBLE_SUBMIT] = {offer_double_submit, "double-submit", .cures = "contract",
                           .is_cured_by_route = true},
};
