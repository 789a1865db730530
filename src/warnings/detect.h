/*
 * Detectors of badly configured scopes and keys.  A host gives them the facts of a request, and they call it
 * back with each warning that those facts raise.  The host decides how often it repeats a warning.
 *
 * Only requests that the backend has accepted count, so that unauthorized clients cannot raise a warning.
 */
#ifndef IDEM_WARNINGS_DETECT_H
#define IDEM_WARNINGS_DETECT_H

#include <stdatomic.h>

#include "../http/submit.h"
#include "../stores/kinds.h"
#include "catalog.h"

/* struct idem_recent and struct idem_route_signs start zeroed.  Processes may share them without a lock. */

#define IDEM_RECENT_SLOTS 65536
#define IDEM_RECENT_PATHS 512

/* Recent executions of all routes: see recent.c and changes.c. */
struct idem_recent {
	volatile uint64_t slots[IDEM_RECENT_SLOTS];
	/* when each route's pin must next be written, in Unix seconds */
	volatile uint32_t paths_due[IDEM_RECENT_PATHS];
	atomic_bool has_warned_of_store;
};

struct idem_route_signs {
	/* rises for requests with a key, and falls for those without: see keyless.c */
	atomic_long key_balance;
	/* counts event ids that came again with a different body */
	atomic_ulong returned_ids;
	/* the name of the first JWT claim that suggested a tenant */
	char claim[IDEM_SUBJECT_SIZE];
	/* a header suggested a tenant, so every request is examined */
	atomic_bool has_tenant_header;
	atomic_ulong replayed_errors, last_answer, same_answers; /* see outcomes.c */
};

/* The settings that decide which record a retry finds. */
enum idem_identity {
	IDEM_IDENTITY_SCOPE,
	IDEM_IDENTITY_KEY,
	IDEM_IDENTITY_FINGERPRINT,
	IDEM_IDENTITY_NAMESPACE,
	IDEM_IDENTITY_COUNT,
};

/*
 * What one process knows of one route.  The host zeroes this struct, and sets "recent", "signs", "host" and,
 * if needed, has_former and the optional digests.
 */
struct idem_detector {
	struct idem_recent *recent;
	struct idem_route_signs *signs;
	enum idem_host host;
	/* for each setting: its former value is configured too, so a change needs no warning */
	bool has_former[IDEM_IDENTITY_COUNT];

	/*
	 * Optional digests.  "scope_origin" covers the source of the scope function's result.  In nginx, it
	 * covers the scope's normalized expression instead.  "unverified" covers which callers count as
	 * unverified.
	 */
	uint32_t scope_origin, unverified;

	uint32_t digests[IDEM_IDENTITY_COUNT];
	size_t executions, empty_scopes;
	char key_headers[IDEM_SUBJECT_SIZE]; /* the names of the headers seen that may hold a key */
};

/*
 * Tells whether the costlier detectors examine the next execution.  They examine the first 100 executions,
 * and then every 61st.
 */
static inline bool
idem_detector_samples(const struct idem_detector *detector)
{
	return detector->executions < 100 || detector->executions % 61 == 0;
}

/* The facts about a request.  The host need only set the members that the called detector reads. */
struct idem_facts {
	struct idem_detector *detector;
	void *request; /* the host's request object, for the two callbacks */
	void (*warn)(void *request, enum idem_warning warning, struct idem_bytes subject);
	/* returns the request's header fields; few detectors need them */
	struct idem_fields (*list_fields)(void *request);

	/* For a request with a key. */
	const struct idem_id *id;       /* the key's id, or NULL to skip the checks of the scope */
	uintptr_t store;                /* any number that identifies the store */
	struct idem_bytes host;         /* in lower case, without a port */
	struct idem_bytes caller;       /* the caller that the JWT names; no data if there is no JWT */
	struct idem_bytes tenants;      /* from idem_jwt_tenants() */
	bool has_namespace;             /* the key has a namespace, which may already separate tenants */
	struct idem_http_sender sender; /* zeroed if the request can have no pin */
	bool pins_holder;               /* see is_for_holder in struct idem_http_pin */
	const struct idem_http_rules *rules;
	bool id_has_body;
	const struct idem_fingerprint *fingerprint;
	const struct idem_guard *guard; /* set for a duplicate */

	/* For a request without a key. */
	bool was_refused;       /* with key-missing */
	struct idem_bytes json; /* its body, if that is JSON and the host has it at hand */

	/* For an execution. */
	struct idem_bytes scope;
	bool names_nobody;       /* the part of the scope that names the caller is empty */
	int64_t kept_until;      /* when its record will expire, in Unix seconds */
	bool follows_login;      /* the guard runs inside the program, after its authentication */
	struct idem_bytes label; /* set only if the store keeps the label unencrypted */
	bool has_new_path;       /* the request has written its route's pin */
	/* an event's key and namespace, if id_has_body is set; if key.data is NULL, their check is skipped */
	struct idem_bytes key, key_space;
	enum idem_pin_kind pin;
	unsigned status;
	struct idem_fields response_fields; /* must include at least every Set-Cookie */
};

/* Calls of idem_detect_execution() and idem_detect_duplicate() for the same detector must not overlap. */
void idem_detect_execution(const struct idem_facts *facts);
void idem_detect_duplicate(const struct idem_facts *facts); /* a replay or a mismatch */

/*
 * Notes a request that ran unguarded, or was refused, because it had no key.  Only one thread at a time may
 * call this for a detector, but another thread may be in idem_detect_execution() or idem_detect_duplicate().
 */
void idem_detect_keyless(const struct idem_facts *facts);

/* Tells whether idem_detect_keyless() still examines requests.  It stops once it has warned. */
bool idem_detector_seeks_key(const struct idem_detector *detector);

/*
 * Returns the warning that idem_detect_keyless() raises and idem_detect_key() withdraws.  A route that guards
 * against double submits needs no key, so its warning is about a missing caller instead.  For a refusal
 * or a key in the JSON, idem_detect_keyless() raises another row of key-not-found.
 */
static inline enum idem_warning
idem_keyless_warning(const struct idem_http_rules *rules)
{
	return rules->settings->stops_double_submits == IDEM_SUBMITS_ON ? IDEM_WARN_CALLER_NOT_FOUND
	                                                                : IDEM_WARN_KEY_NOT_FOUND;
}

/*
 * Notes a request with a key.  Any thread may call this.  Returns true if the warning key-not-found was given
 * (has_warned) and should now be withdrawn.
 */
bool idem_detect_key(struct idem_detector *detector, bool has_warned);

/* The part of idem_detect_execution() that is in tenants.c. */
void idem_detect_tenants(const struct idem_facts *facts, bool is_execution);
void idem_detect_refused_tenant(const struct idem_facts *facts);

/* The part of idem_detect_execution() that is in labels.c. */
void idem_detect_label(const struct idem_facts *facts);

/*
 * The part of idem_detect_execution() that is in retries.c.  It examines a key that is not pinned to its
 * caller.
 */
void idem_detect_unpinned_key(const struct idem_facts *facts);

/* ---- clicks.c ---- */

/*
 * Examines an execution for a header in which alone it differs from the one before.  It needs facts->status.
 * submit may be NULL, and "now" is in Unix seconds.
 */
void idem_detect_clicks(const struct idem_facts *facts, const struct idem_http_submit *submit, int64_t now);

#define IDEM_CHECKOUT_NAME_SIZE (IDEM_SUBJECT_SIZE + sizeof " of the checkout \"\"")

/* The result is empty unless the cell is a checkout's, and has a readable label. */
struct idem_bytes idem_find_checkout_label(const struct idem_cell *cell);

/*
 * Writes the words that follow a key's id in a log, such as ' of the checkout "17 POST /orders"'.  They are
 * empty if the label is.
 */
void idem_name_checkout(struct idem_bytes label, char ret_words[IDEM_CHECKOUT_NAME_SIZE]);

/* ---- recent.c: about is a hash ---- */

/*
 * Both functions tell whether the value last noted for "about" differs from this value.
 * idem_recent_replace() also notes this value.
 */
bool idem_recent_differs(const struct idem_recent *recent, uint64_t about, struct idem_bytes value);
bool idem_recent_replace(struct idem_recent *recent, uint64_t about, struct idem_bytes value);

/* Tells whether "value" is the last value that was noted under the hash "about". */
bool idem_recent_has(const struct idem_recent *recent, uint64_t about, struct idem_bytes value);

/* Counts an event, and returns how often it has been counted. */
uint64_t idem_recent_count(struct idem_recent *recent, uint64_t about);

/* ---- outcomes.c ---- */

/*
 * Examines the outcome of an execution.  It needs facts->rules, facts->follows_login, and all of the
 * response's fields in facts->response_fields.
 */
void idem_detect_outcome(const struct idem_facts *facts, const struct idem_evidence *evidence);

/*
 * Examines an execution that the backend has recorded itself.  It needs facts->rules, and facts->guard, which
 * must have found that record.
 */
void idem_detect_commit(const struct idem_facts *facts, const struct idem_evidence *evidence);

/* Notes a replay.  facts->status must be the replayed status. */
void idem_detect_replay(const struct idem_facts *facts);

/* Notes the answer to a question about a key in doubt. */
void idem_detect_answer(const struct idem_facts *facts, enum idem_judgement outcome, struct idem_bytes body);

/* Tells whether a response that has left its key in doubt is a 503 that Retry-After would have released. */
bool idem_lacks_retry_after(const struct idem_http_rules *rules, const struct idem_evidence *evidence);

/* ---- changes.c ---- */

/* Adds a text to the digest of a setting.  Call this when setting up the route. */
void idem_detector_add_setting(struct idem_detector *detector, enum idem_identity part,
                               struct idem_bytes text);

/*
 * Notes which callers' scopes are marked "unverified": all of them if are_all is set, or those that use the
 * fallback scope.  "fallback" may be empty.
 */
void idem_detector_set_unverified(struct idem_detector *detector, bool are_all, struct idem_bytes fallback);

/* Adds the mode of comparing bodies to the digest of the fingerprint's settings. */
void idem_detector_add_body_mode(struct idem_detector *detector, enum idem_body_mode mode);

/*
 * Sets the path and the settings in *pin, which must start zeroed.  Returns true if the request's guard
 * should write this pin.  "now" is in Unix seconds.
 */
bool idem_detector_prepare_pin(const struct idem_detector *detector, struct idem_bytes host,
                               struct idem_bytes method, struct idem_bytes target, int64_t now,
                               struct idem_route_pin *pin);

struct idem_store_facts {
	const struct store_uri *uri;
	struct idem_store *unwrapped;
	int64_t now;
	uint64_t ttl_ms;
};

/*
 * Warns if the route's settings have changed, or if the store is unsafe.  Call this after the guard has
 * decided about the request, if pin->was_reached is set.  If *pin is zeroed, only the store is checked.
 */
void idem_detect_changes(const struct idem_facts *facts, const struct idem_route_pin *pin,
                         const struct idem_store_facts *store);

#endif
