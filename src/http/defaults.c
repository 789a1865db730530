/* The table of defaults.  What a released version has at a level, or without one, never changes. */
#include "defaults.h"

#include <stdlib.h>
#include <string.h>

const char *const idem_level_names[] = {"off", "0.4", "0.5", NULL};

#define USUAL(hosts, name, value)                                                                            \
	{                                                                                                    \
		IDEM_LEVEL_OFF, hosts, name, value, NULL                                                     \
	}

/* Of the rows that apply to a host and a level, the last one counts. */
const struct idem_default idem_defaults[] = {
	/* Which requests are guarded, and how they are told apart. */
	USUAL(IDEM_HOSTS_ALL, "methods", "POST PATCH"),
	USUAL(IDEM_HOSTS_ALL, "required", "on"),
	USUAL(IDEM_HOSTS_ALL, "anonymous", "share"),
	USUAL(IDEM_HOSTS_ALL, "fingerprint_body", "raw"),
	USUAL(IDEM_HOSTS_ALL, "labels", "off"),
	USUAL(IDEM_HOSTS_GATEWAY, "key_syntax", "lenient"),
	USUAL(IDEM_HOSTS_GATEWAY, "key_format", "any"),
	USUAL(IDEM_HOSTS_GATEWAY, "empty_key", "invalid"),
	USUAL(IDEM_HOSTS_GATEWAY, "token_type", "any"),
	USUAL(IDEM_HOSTS_EMBEDDED, "key_header", "Idempotency-Key"),
	USUAL(IDEM_HOST_JOB, "computed_key", "on"),
	USUAL(IDEM_HOSTS_NODE, "trust", "auto"),
	USUAL(IDEM_HOST_NODE, "sent_scope", "verified"),
	USUAL(IDEM_HOSTS_HTTP, "new_credential", "execute"),
	USUAL(IDEM_HOSTS_HTTP, "random_keys", "uuid"),
	USUAL(IDEM_HOSTS_HTTP, "other_host", "replay"),

	/* Times and limits. */
	USUAL(IDEM_HOSTS_ALL, "ttl", "24h"),
	USUAL(IDEM_HOSTS_ALL, "lease", "60s"),
	USUAL(IDEM_HOSTS_ALL, "wait", "20s"),
	USUAL(IDEM_HOSTS_ALL, "late", "0"),
	USUAL(IDEM_HOSTS_ALL, "linger", "5m"),
	USUAL(IDEM_HOSTS_ALL, "max_response", "1m"),
	USUAL(IDEM_HOSTS_GATEWAY, "waiters", "16"),    /* for each key */
	USUAL(IDEM_HOSTS_NODE, "max_waiting", "1024"), /* for all keys together */
	USUAL(IDEM_HOST_NODE, "timeout", "60s"),
	USUAL(IDEM_HOST_JOB, "timeout", "1d"),
	USUAL(IDEM_HOSTS_NODE, "max_body", "16m"),
	USUAL(IDEM_HOST_ADAPTER, "max_body", "1m"),

	/* Outcomes and failures. */
	USUAL(IDEM_HOSTS_ALL, "in_doubt", "reject"),
	USUAL(IDEM_HOSTS_ALL, "request_ids", "off"),
	USUAL(IDEM_HOSTS_ALL, "doubt_caller", "off"),
	USUAL(IDEM_HOSTS_ALL, "store_error", "fail"),
	USUAL(IDEM_HOSTS_ALL, "local_store", "allow"),
	USUAL(IDEM_HOSTS_HTTP, "store_checks", "off"),
	USUAL(IDEM_HOST_NODE, "foreign_errors", "release"),
	USUAL(IDEM_HOST_JOB, "not_executed", "always"),
	USUAL(IDEM_HOST_JOB, "first_result", "original"),
	USUAL(IDEM_HOSTS_GATEWAY, "refused_stream", "unknown"),
	USUAL(IDEM_HOSTS_GATEWAY, "clean_close", "off"),
	USUAL(IDEM_HOSTS_EMBEDDED, "statuses", "gateway"),
	USUAL(IDEM_HOSTS_HTTP, "redirects", "release"),
	USUAL(IDEM_HOSTS_HTTP, "ask_proof", "status"),
	USUAL(IDEM_HOSTS_GATEWAY, "status_lists", "coupled"),

	/* What clients get. */
	USUAL(IDEM_HOSTS_ALL, "retry_after", "1s"),
	USUAL(IDEM_HOSTS_ALL, "conflict_status", "409"),
	USUAL(IDEM_HOSTS_ALL, "doubt_status", "409"),
	USUAL(IDEM_HOSTS_ALL, "stream", "auto"),
	USUAL(IDEM_HOSTS_ALL, "resume", "off"),
	USUAL(IDEM_HOSTS_ALL, "session_cookies", "replay"),
	USUAL(IDEM_HOSTS_HTTP, "replay_coding", "recorded"),

	USUAL(IDEM_HOSTS_GATEWAY, "silence", "none"),

	/* Where a host was released with other defaults than the module. */
	USUAL(IDEM_HOST_SERVE | IDEM_HOSTS_NODE, "anonymous", "refuse"),
	USUAL(IDEM_HOST_SERVE | IDEM_HOSTS_NODE, "labels", "on"),
	USUAL(IDEM_HOST_ADAPTER, "wait", "1s"),
	USUAL(IDEM_HOST_ADAPTER, "statuses", "0.1"),
	USUAL(IDEM_HOST_NODE, "late", "10m"),
	USUAL(IDEM_HOST_JOB, "late", "1d"),
	USUAL(IDEM_HOSTS_NODE, "doubt_status", "5xx"),
	USUAL(IDEM_HOSTS_NODE, "resume", "on"),
	USUAL(IDEM_HOSTS_NODE, "session_cookies", "hide"),

	{IDEM_LEVEL_0_4, IDEM_HOSTS_GATEWAY, "late", "10m",
         "After the backend's timeout, keep listening and record its response."},
	{IDEM_LEVEL_0_4, IDEM_HOSTS_ALL, "doubt_status", "5xx",
         "A client reads a 4xx as \"nothing was done\"."},
	{IDEM_LEVEL_0_4, IDEM_HOSTS_ALL, "resume", "on",
         "A client that reconnects with Last-Event-ID has the events up to that one."},
	{IDEM_LEVEL_0_4, IDEM_HOSTS_GATEWAY, "empty_key", "absent",
         "Models fill an optional argument with \"\"."},
	{IDEM_LEVEL_0_4, IDEM_HOSTS_GATEWAY, "token_type", "access",
         "An issuer signs logout tokens and others with the same keys."},
	{IDEM_LEVEL_0_4, IDEM_HOST_ADAPTER, "statuses", "gateway", "A 503 can follow the work."},

	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "methods", "POST PATCH optional PUT DELETE",
         "A client that sends a key relies on it, whatever the method."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_ALL, "anonymous", "refuse",
         "Callers without a scope would get each other's responses."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "new_credential", "refuse",
         "A client that has renewed its token would pay twice."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "other_host", "refuse",
         "Two tenants can each have a user 1 who sends the key invoice-1."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "redirects", "record",
         "FastAPI and Next.js answer 307 after the work."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "ask_proof", "explicit",
         "A route that does not exist also answers 404."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_GATEWAY, "status_lists", "independent",
         "Setting one list of statuses must not change another."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_ALL, "session_cookies", "hide",
         "A replayed session would undo a logout, or reach a colleague."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "replay_coding", "accepted",
         "A retry can come from a client that does not read gzip."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_ALL, "local_store", "refuse",
         "Under Kubernetes, each replica with its own store executes the key."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_HTTP, "store_checks", "on",
         "A changed scope, or a Redis that restarts empty, loses records in silence."},
	{IDEM_LEVEL_0_5, IDEM_HOSTS_ALL, "request_ids", "keep",
         "An API's log has the ids of requests, but not their keys."},
	{IDEM_LEVEL_0_5, IDEM_HOST_SERVE, "request_ids", "add", "Most clients send no id."},
	{IDEM_LEVEL_0_5, IDEM_HOST_NODE, "foreign_errors", "record",
         "Another API can answer 429 after this one has charged."},
	{IDEM_LEVEL_0_5, IDEM_HOST_NODE, "sent_scope", "unverified",
         "A guest can put a user's id into a cookie."},
	{IDEM_LEVEL_0_5, IDEM_HOST_JOB, "not_executed", "if-thrown", "Work can succeed after a failed try."},
	{IDEM_LEVEL_0_5, IDEM_HOST_JOB, "first_result", "recorded",
         "Code that expects a Date would fail only for duplicates."},

	{0},
};

bool
idem_level_parse(const char *text, enum idem_level *ret_level)
{
	for (unsigned i = 0; idem_level_names[i] != NULL; i++) {
		if (strcmp(text, idem_level_names[i]) == 0) {
			*ret_level = (enum idem_level)i;
			return true;
		}
	}
	return false;
}

const char *
idem_default_find(enum idem_host host, enum idem_level level, const char *name)
{
	const char *value = NULL;

	for (const struct idem_default *row = idem_defaults; row->name != NULL; row++)
		if (row->level <= level && (row->hosts & host) != 0 && strcmp(row->name, name) == 0)
			value = row->value;
	return value;
}

bool
idem_runs_in_kubernetes(void)
{
	return getenv("KUBERNETES_SERVICE_HOST") != NULL;
}
