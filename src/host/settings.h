/* The settings of a route inside a process, which hosts give by name.  http/defaults.c has their defaults. */
#ifndef IDEM_HOST_SETTINGS_H
#define IDEM_HOST_SETTINGS_H

#include "../base/private.h"
#include "../warnings/catalog.h"

#define IDEM_UNSET UINT64_MAX
#define IDEM_HIDDEN_MAX 32

enum idem_trust_setting {
	IDEM_TRUSTS_ANY,
	IDEM_TRUSTS_VERIFIED,
	IDEM_TRUSTS_UNVERIFIED,
	IDEM_TRUSTS_AUTO, /* verified, unless the scope is the request's credential */
};

/*
 * A number that is not given is IDEM_UNSET, and a text has no data.  A choice is the index of its word in
 * settings.c.  The texts belong to whoever has set them.
 */
struct idem_settings {
	enum idem_host host;
	uint64_t level; /* enum idem_level */
	struct idem_warning_set silenced;

	/* Requests.  Lists have one space between their words. */
	struct idem_bytes methods, key_header;
	uint64_t computes_key; /* the program gives the key as text, instead of key_header */
	uint64_t required, refuses_anonymous, has_labels;
	uint64_t pins_callers, pins_hosts, keys_are_random, distrusts_sent_scopes;
	uint64_t trust;     /* enum idem_trust_setting */
	uint64_t body_mode; /* enum idem_body_mode */

	/* Times and limits.  With 0, timeout_ms and max_waiting limit nothing. */
	uint64_t ttl_ms, lease_ms, wait_ms, timeout_ms, late_ms, linger_ms;
	uint64_t max_body, max_response, max_waiting;

	/* Outcomes. */
	uint64_t has_old_statuses, retries_doubts, asks, sends_claim, passes_store_errors;
	uint64_t keeps_redirects, keeps_foreign_errors, needs_explicit_proof, refuses_local_store;
	struct idem_bytes login_pages;
	uint64_t keeps_results, returns_record;   /* of jobs */
	uint64_t keeps_request_ids, keeps_caller; /* in locks and doubts */

	/* For warnings.  sources has a digest of each of the program's functions for scope, key and
	 * fingerprint. */
	uint64_t checks_store, has_former_scope;
	struct idem_bytes sources;

	/* Responses. */
	uint64_t retry_after_ms, conflict_is_429, doubt_is_5xx, streams, resumes, hides_sessions,
		decodes_replays;
	struct idem_bytes hide_headers, docs_url;
};

/* Makes settings in which nothing is given. */
IDEM_PRIVATE_API void idem_settings_init(struct idem_settings *settings, enum idem_host host);

#define IDEM_EXPECTED_SIZE 1536

/* Gives one setting.  False: nothing has changed, and ret_why completes the sentence "The option NAME ...".
 */
IDEM_PRIVATE_API bool idem_settings_set(struct idem_settings *settings, struct idem_bytes name,
                                        struct idem_bytes value,
                                        char ret_why[IDEM_EXPECTED_SIZE]) IDEM_MUST_CHECK;

/* Sets what is not given to its default, or else to 0. */
IDEM_PRIVATE_API void idem_settings_complete(struct idem_settings *settings);

/*
 * Returns the name of the setting at an index, or NULL after the last.  *ret_value is its value in complete
 * settings.  Milliseconds, bytes and other numbers are written to buf in decimal.
 */
const char *idem_settings_show(const struct idem_settings *settings, size_t index, char buf[24],
                               struct idem_bytes *ret_value);

#endif
