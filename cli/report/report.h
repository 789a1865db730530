/* What idem report has learnt from the logs.  Its memory is from io/pool.h. */
#ifndef IDEM_CLI_REPORT_H
#define IDEM_CLI_REPORT_H

#include <inttypes.h>

#include "io/pool.h"
#include "report/effective.h"
#include "report/entry.h"
#include "report/file.h"
#include "report/lines.h"
#include "report/settings.h"
#include "report/table.h"
#include "serve/serve.h"
#include "warnings/catalog.h"

#define DAY_S 86400
#define PERIODS 120
#define PATH_SIZE 200
#define EXAMPLES_MAX 10
#define EXAMPLES_PER_DECISION 3
#define NAMES_SHOWN 5
#define CLAIM_PREFIX "claim:"
#define CALLER_CURES "scope fallback_scope token token_claim whoami"
#define API_CURES "upstream upstream-host upstream-name upstream-ca"
#define TENANT_CURES "scope fallback_scope namespace"
#define KEY_CURES "key_syntax key_format key_length"

/*
 * An example request, with the details needed to find it in the API's log.  The texts are printable, and only
 * the label may have characters beyond ASCII.
 */
struct example {
	uint32_t second, earlier; /* earlier: the time of the request that this one repeats, or 0 */
	const char *request, *status, *code, *address, *agent, *trace, *label;
};

struct examples {
	const struct example *all[EXAMPLES_MAX];
	size_t count;
};

/*
 * The requests of a route or a client under one version of the settings.  They are counted separately,
 * because later settings may cure a problem.
 */
struct stint {
	struct stint *next; /* an earlier one */
	const struct settings *settings;
	const char *place; /* the route or path of these requests */
	uint64_t counts[FACTS];
	/*
	 * "failures" and "keyless" are counted for a route, but not for a client.  "keyless" counts requests
	 * without a key that Idem let through and the API accepted.
	 */
	uint64_t failures, keyless;
	uint64_t errors; /* the failures that are a 5xx or a refusal */
};

struct status_count {
	struct status_count *next; /* a higher status */
	unsigned status;
	uint64_t count;
};

/*
 * The data of a row in report->routes or report->evidence.  In report->clients, a row's data is its newest
 * stint instead.
 */
struct route_log {
	const char *method, *path; /* of its first request */
	const char *mode;          /* of the route's last request: "guarded", "observed" or "off" */
	struct status_count *statuses;
	struct stint *stints;
	uint64_t failures, since_failure; /* since_failure: the requests after the last failure */
	uint32_t last, last_keyless;
	struct examples keyless;
};

/* What can be unavailable.  outages.c has their table. */
enum outage { OUTAGE_OF_STORE, OUTAGE_OF_WHOAMI, OUTAGE_OF_KEYS, OUTAGES };

/* Something that the log could not show. */
struct unknown {
	struct unknown *next;
	const char *code, *text;
};

/*
 * What a finding is about, the most severe first.  The comment on a topic says what finding->subject holds.
 */
enum topic {
	TENANTS, /* finding->subject is a host */
	JWT_RENEWED,
	CREDENTIAL_RENEWED,
	GATEWAY_WARNING,    /* finding->subject is what the warning is about */
	CREDENTIAL_IGNORED, /* finding->subject is the kind of credential */
	ERROR_RETRIED,      /* finding->subject is an HTTP status */
	RETRY_BLOCKED,      /* finding->subject is Idem's error code */
	DUPLICATE_MISSED,
	BODY_TOO_LARGE,
	HEADER_TOO_LARGE,
	TIMEOUT,
	HTTP2,
	MALFORMED,
	NO_RESPONSE,
	OTHER_KEY,      /* finding->subject is a header's name */
	OTHER_CONTRACT, /* finding->subject is the contract's name */
	DOUBLE_SUBMIT,
	TOPICS
};

/* The requests with one topic and subject, on one path, under the same settings. */
struct finding {
	struct finding *next; /* with the same topic */
	const char *code, *subject;
	const char *path;  /* a route such as "POST /users/{id}", or a path prefix */
	const char *route; /* the route that served the first request or would match it, or NULL */
	/* IDEM_WARN_COUNT if the finding is not a warning, or is a warning that this version lacks */
	enum idem_warning warning;
	const struct settings *settings; /* NULL: the finding holds under any settings */
	/* largest: the most bytes or seconds of a request that exceeded a limit */
	uint64_t count, largest;
	struct examples examples;
};

/*
 * The finding's subject when a retry is blocked because the first response had no length, and ended only when
 * its connection closed.
 */
#define NOT_KEPT_UNFRAMED "response-not-kept (no length)"

/* What the user must decide before switching the guard on. */
struct decision {
	struct decision *next;
	const char *code, *title, *text;
	struct options options; /* the options that would settle the decision */
	/*
	 * the tenant that the scope lacks: "host", a header's name, or CLAIM_PREFIX followed by a JSON
	 * Pointer; or NULL
	 */
	const char *tenant;
	const char *place;  /* the route or path prefix whose callers the decision is about, or "" */
	const char *sample; /* sample code that would settle the decision, or NULL */
	const char *risk;   /* why applying the options is riskier than using --accept, or NULL */
	struct examples examples;
};

/* The findings of one topic that still hold. */
struct summary {
	const struct finding *findings;
	uint64_t count, largest;
	const char *requests, *subjects; /* "3 requests", and "a, b and 7 more" */
};

struct report;

/* All that the report knows about a topic.  topics.c has the table. */
struct topic_row {
	/*
	 * Describes the topic's findings to the user.  Returns the decision to which their examples are
	 * added, or NULL.
	 */
	struct decision *(*judge)(struct report *report, const struct summary *found);
	const char *code; /* the code of the topic's decision */
	/* the settings that may fix a finding of this topic; see settings_changed() */
	const char *cures;
	const char *failure;    /* the value of the log field "failure" for this topic, or NULL */
	bool is_cured_by_route; /* the cure is set per route, so each route needs its own finding */
	bool is_refusal;        /* the gateway refuses these requests, with or without a guard */
};

extern const struct topic_row topics[TOPICS];

struct report {
	uint32_t window_s, since;
	bool for_nginx;
	struct words accepted;  /* the codes of --accept */
	struct words given;     /* the command after "--" */
	const char *given_file; /* the gateway's file, or NULL */

	uint64_t lines, skipped, repeated, reads, checks, earlier, incomplete, rerouted, counts[FACTS];
	struct table routes; /* request counts by method and path, with "{id}" for ids in the path */
	/*
	 * the statistics that support the verdict, with one row per gateway route, or per method and path if
	 * no route matched
	 */
	struct table evidence;
	struct table clients, callers, refusals, outside, doubts, secrets;
	/* used by path.c, rules.c, duplicates.c and findings.c, in that order */
	struct table folders, places, hosts, found;
	struct history history;
	struct finding *findings[TOPICS];
	struct examples doubled, probably_doubled;
	struct words unread; /* files, each with the reason */
	bool forgot_keys, forgot_requests, folded_names, forwarded_hosts;
	bool failed; /* a file cannot be read */

	/* The counts for Unix time t are in periods[t / period_s % PERIODS]. */
	uint32_t first, last, period_s;
	uint64_t periods[PERIODS][FACTS];

	const struct file *written;   /* NULL unless the gateway's file was read */
	struct comparison difference; /* between the newest logged settings and the file */
	bool is_outdated;             /* the gateway has loaded other settings since the newest request */
	const char *file_note;        /* how the file differs, or why it was not compared; or NULL */
	/*
	 * the number of logged requests that the configuration file would refuse for lack of a key; counted
	 * only with "--accept keys-missing"
	 */
	uint64_t keyless_refused;
	struct unknown *unknowns;
	const char *check; /* the "idem check" that would show more, or NULL */

	/* The recommendation.  The verdict is "Ready" if no decision is open. */
	struct decision *decisions;
	/* an optional suggestion, which does not prevent the verdict "Ready"; or NULL */
	struct decision *offer;
	struct options options; /* at first the given or logged options, and finally the recommended ones */
	/*
	 * Whether the user's settings use the syntax of serve/grammar.h: the option "caller" or "route", or a
	 * configuration file with lines such as "ttl 7d".
	 */
	bool has_api_words;
	/*
	 * the path of the gateway's configuration file if it uses the syntax of serve/grammar.h, or else NULL
	 */
	const char *file;
	/* lines that the user should remove from, and add to, the configuration file */
	struct words removed_lines, added_lines;
	/* the recommended options for routes; the member "sets" has those for path prefixes */
	struct options route_rules;
	struct words retold; /* warnings that a decision already covers; they appear only in the JSON */
	struct words warnings, unguarded, sets, directives;
	uint64_t keys_guarded, preventable, refuses, unrandom_keys;
	/* retries that a guard holds back because of a doubt, although they may not be duplicates */
	uint64_t preventable_in_doubt;
	/* requests that the contract double-submit guards, and those that it refuses */
	uint64_t submits_guarded, submits_held_back;
	struct words outdated; /* the codes of findings that later settings may have cured */
	struct words unseen;   /* kinds of requests that have not come since the settings changed */
	uint64_t outages, changed_callers, held_back, turned_away, strays,
		failures;                              /* six counts of refusals expected under the guard */
	uint64_t outages_of[OUTAGES], guarded_outages; /* outages by kind, and those under a guard */
	/*
	 * examples of requests that the recommended gateway would still refuse: turned_away, strays and
	 * malformed requests
	 */
	struct examples refused;
	/* The given command with the new options, or else only those options.  NULL: no recommendation. */
	const char *command;
	const char *whole_command; /* NULL if the options are unknown */
	const char *effect;
};

struct path {
	char normal[PATH_SIZE];     /* as nginx matches it, but unusual bytes are percent-encoded */
	char folded[3 * PATH_SIZE]; /* the path with "{id}" in place of each id */
	const char *route;          /* the gateway's route that served it, or NULL */
	/* how many bytes of normal[] a recommended --set can use as its path prefix */
	size_t prefix_len;
	size_t location_len; /* how many bytes of normal[] are the path of the nginx location */
};

/* A log line's request, while it is being counted. */
struct request {
	const struct entry *entry;
	const struct settings *settings;
	const struct row *client;
	struct path path;
	unsigned facts;
	bool shares_scope; /* an earlier request had the same scope, but another credential */

	/* The time of the earlier request with the same key or digest, or 0. */
	uint32_t earlier;
	/* not a duplicate: the settings deliberately give this request and the earlier one different ids */
	bool is_parted;
	bool earlier_succeeded;
	unsigned earlier_error; /* for RECOVERED: the earlier error's status */
	/* another host that had the same id (OTHER_HOST) or just the same caller; or NULL */
	const char *earlier_host;
};

/* Adds a line to one of the report's lists. */
#define ADD(words, ...) (words_add(words, __VA_ARGS__) ? (void)0 : exit_without_memory())

/* input.c: counts the requests of all files, in the order of time.  Returns false after printing why. */
bool report_read(struct report *report, const struct words *files);
/* tally.c */
void report_count(struct report *report, const struct entry *entry, uint32_t file);
/*
 * duplicates.c: report_has_line() tells whether the line was read before.  report_compare() compares the
 * request with earlier ones, and updates request->facts.  report_forget_requests() frees what both remember.
 */
void report_prefetch(const struct report *report, const struct entry *entry);
bool report_has_line(struct report *report, const struct entry *entry, uint32_t file);
void report_compare(struct report *report, struct request *request);
void report_forget_requests(void);
/* path.c */
void report_read_path(struct report *report, const struct entry *entry, struct path *path);
/* Returns the route that has served a request, or else one that would match it, or NULL. */
const char *name_route(const struct request *request);
/* routes.c */
struct stint *stint_count(struct stint **stints, const struct request *request);
void report_note_route(struct row *route, const struct request *request);
/* Returns "201: 40, 404: 2". */
const char *list_statuses(const struct route_log *log);
/* findings.c */
void report_note_failure(struct report *report, const struct request *request);
void report_note_warnings(struct report *report, const struct request *request);
void report_note_findings(struct report *report, const struct request *request);
/* examples.c */
void examples_add(struct examples *examples, const struct request *request, size_t limit);
void examples_join(struct examples *examples, const struct examples *more, size_t limit);
/*
 * rules.c: report_note_need() notes whether a guard would refuse the request, and why.  After the last
 * request, report_make_rules() recommends settings that avoid such refusals, in report->sets and
 * report->directives.
 */
void report_note_need(struct report *report, const struct request *request);
void report_make_rules(struct report *report);
/* outages.c: outage_find() returns OUTAGES if the code does not name an outage. */
enum outage outage_find(const char *code);
bool outage_is_outdated(enum outage outage, const struct settings *settings, const char *place);
void report_judge_outages(struct report *report);
/* cures.c: whether later settings may have cured the finding. */
bool finding_is_outdated(const struct report *report, enum topic topic, const struct finding *finding);
/* decisions.c */
struct decision *report_add_decision(struct report *report, const char *code, const char *title,
                                     const char *text);
/* Tells whether a decision with one of these codes is open, and not accepted. */
bool report_has_open(const struct report *report, const char *codes);
void report_note_outdated(struct report *report, const char *code);
/* summary.c: turns the findings into decisions and warnings. */
void report_judge_findings(struct report *report);
/* callers.c */
struct decision *report_judge_shared_scopes(struct report *report, const struct summary *found);
struct decision *report_judge_tenants(struct report *report, const struct summary *found);
struct decision *report_judge_jwts(struct report *report, const struct summary *found);
struct decision *report_judge_credentials(struct report *report, const struct summary *found);
/*
 * suggest.c: these add suggested options to a decision.  suggest_setting() takes a directive without
 * "idempotency_", and suggests it for the finding's route or path.
 */
struct decision *suggest_option(const struct report *report, struct decision *decision, const char *name,
                                const char *value);
void suggest_setting(const struct report *report, struct decision *decision, const struct finding *finding,
                     const char *name, const char *value);
void suggest_tenants(const struct report *report);
/*
 * Returns the one header in which clients send their credentials, or NULL.  Cookies and JWTs also give NULL,
 * because their values change.
 */
const char *report_find_credential(const struct report *report);
/* Tells whether the gateway has "scope", "token" or "whoami", beside which it would refuse "caller". */
bool report_conflicts_with_caller(const struct report *report);
bool report_may_name_caller(const struct report *report);
/*
 * Returns whether advice on warnings and causes should use the syntax of idem.conf or of the nginx module.
 */
enum idem_host report_choose_words(const struct report *report);
/* Returns the name of the line that guards a path, in quotes. */
const char *report_name_guard(const struct report *report);
/*
 * Returns the webhook contract that is set for this route or path prefix, or NULL.  With such a contract, the
 * global "caller" setting does not apply.
 */
const struct assignment *report_find_webhooks(const struct report *report, const char *place);
/*
 * Adds the route to *changes, with a setting such as required=off.  If value is NULL, removes the named
 * setting from the route instead.
 */
void report_change_route(const struct report *report, struct options *changes, const char *route,
                         const char *name, const char *value);
/* warnings.c: describes the warnings that the gateway has logged. */
struct decision *report_judge_warnings(struct report *report, const struct summary *found);
/* evidence.c: opens decisions where the logs are not enough evidence. */
void report_judge_evidence(struct report *report);
/*
 * traffic.c: opens decisions about the traffic as a whole.  Call it after all other report_judge_*()
 * functions.
 */
void report_judge_traffic(struct report *report);
/*
 * written.c: report_read_file() sets report->file and report->written.  Call report_judge_file() after
 * report_gather_options(), and report_judge_keyless() after report_make_rules().
 */
void report_read_file(struct report *report);
void report_judge_file(struct report *report);
void report_judge_keyless(struct report *report);
/* unknowns.c */
void report_list_unknowns(struct report *report);
/*
 * command.c: report_gather_options() sets report->options.  Call report_write_commands() after
 * report_make_rules().
 */
void report_gather_options(struct report *report);
void report_write_commands(struct report *report);
/* Returns the options of the gateway's file if that was read, or else the newest logged ones. */
const struct options *report_get_settings(const struct report *report);
/*
 * changes.c: lists the lines to remove from and add to report->file.  Call it after report_write_commands().
 */
void report_list_changes(struct report *report);
/* advice.c: judges the counted requests and makes the recommendation, using the functions above. */
void report_advise(struct report *report);
/* config.c: returns false after printing why. */
bool report_write_config(const struct report *report, const char *path);
/* print.c, plot.c and json.c write to stdout. */
void report_print(const struct report *report, bool as_html);
void report_plot(const struct report *report);
bool report_print_json(const struct report *report);

#endif
