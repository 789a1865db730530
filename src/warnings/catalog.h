/* The warnings of all hosts.  Each has a stable code, a cause, and a cure in the words of each host. */
#ifndef IDEM_WARNINGS_CATALOG_H
#define IDEM_WARNINGS_CATALOG_H

#include "../http/defaults.h"

enum idem_warning {
	/* Mistakes in a route's settings, which are reported once.  A gateway lists them on its status page.
	 */
	IDEM_WARN_NO_RECORD,
	IDEM_WARN_TOKEN_EXPIRES,
	IDEM_WARN_OFTEN_EMPTY,
	IDEM_WARN_COOKIE_RENEWED,
	IDEM_WARN_REQUEST_SIGNED,
	IDEM_WARN_SCOPES_COLLIDE,
	IDEM_WARN_HOST_IGNORED,
	IDEM_WARN_CLAIM_IGNORED,
	IDEM_WARN_TOKEN_DROPPED,
	IDEM_WARN_TOKEN_READ_EARLY,
	IDEM_WARN_SET_SKIPPED,
	IDEM_WARN_KEY_NOT_FOUND,
	IDEM_WARN_BODY_VARIES,
	IDEM_WARN_CALLER_CHANGED,
	IDEM_WARN_LISTED_COUNT,

	/* Those that a gateway only logs. */
	IDEM_WARN_SESSION_REPLAYED = IDEM_WARN_LISTED_COUNT,
	IDEM_WARN_HEADER_IGNORED,
	IDEM_WARN_SETTINGS_CHANGED,
	IDEM_WARN_STORE_VOLATILE,
	IDEM_WARN_STORE_ON_NETWORK,
	IDEM_WARN_SCOPE_IS_ADDRESS,
	IDEM_WARN_SCOPE_INCOMPLETE,
	IDEM_WARN_JOB_SCOPE_SHARED,
	IDEM_WARN_ISSUERS_MIXED,
	IDEM_WARN_LABEL_SENSITIVE,
	IDEM_WARN_CHECK_AFTER_GUARD,
	IDEM_WARN_PROXY_RELEASED,
	IDEM_WARN_CONFLICT_RECORDED,
	IDEM_WARN_VALIDATION_RECORDED,
	IDEM_WARN_ERRORS_REPLAYED,
	IDEM_WARN_ASK_CONSTANT,
	IDEM_WARN_DOUBT_RETRIED,
	IDEM_WARN_LOGIN_REPEATS,
	IDEM_WARN_MIRROR_UNGUARDED,
	IDEM_WARN_CORS_MISSING,
	IDEM_WARN_UPLOAD_BUFFERED,
	IDEM_WARN_STATUS_PUBLIC,
	IDEM_WARN_ADMIN_WITHOUT_TLS,
	IDEM_WARN_REDIRECT_COMMITTED,
	IDEM_WARN_REDIRECT_RECORDED,
	IDEM_WARN_REDIRECT_LOOP,
	IDEM_WARN_KEY_SHARED,
	IDEM_WARN_KEY_UNRECOGNIZED,
	IDEM_WARN_ROUTE_COUNT,

	IDEM_WARN_STORE_TOO_SMALL = IDEM_WARN_ROUTE_COUNT,
	IDEM_WARN_STORE_FILLING,

	/* What happens to single requests inside a process.  A gateway has its log lines and metrics for
	   these. */
	IDEM_WARN_STORE,
	IDEM_WARN_STORE_FULL,
	IDEM_WARN_NOT_RECORDED,
	IDEM_WARN_LEASE_LOST,
	IDEM_WARN_IN_DOUBT,
	IDEM_WARN_RETRY_IN_DOUBT,
	IDEM_WARN_LATE,
	IDEM_WARN_FOREIGN_ERROR,
	IDEM_WARN_TOO_MANY_WAITERS,
	IDEM_WARN_ASK_TIMEOUT,
	IDEM_WARN_ASK_UNUSABLE,
	IDEM_WARN_BEHIND_GATEWAY,
	IDEM_WARN_OUTCOME_INVALID,
	IDEM_WARN_RECORD_LIMITS,
	IDEM_WARN_RECORD_DAMAGED,
	IDEM_WARN_RECORD_ENCRYPTED,
	IDEM_WARN_RECORD_ROUTED,

	/* Node's package finds and words these itself. */
	IDEM_WARN_MEMORY_STORE,
	IDEM_WARN_WASM,
	IDEM_WARN_STOPPED,
	IDEM_WARN_NOT_GUARDED,
	IDEM_WARN_NOT_SENT,
	IDEM_WARN_NOT_DECODED,
	IDEM_WARN_SENT_PAST,
	IDEM_WARN_RESULT_NOT_KEPT,
	IDEM_WARN_STEP_MISSING,
	IDEM_WARN_RESULT_AFTER_RELEASE,
	IDEM_WARN_RETRY_ON_FAILED,
	IDEM_WARN_WRONG_FORM,
	IDEM_WARN_COOKIES_UNSEEN,
	IDEM_WARN_UPLOAD_BEFORE_GUARD,
	IDEM_WARN_CLOSED_EARLY,
	IDEM_WARN_RESOLVED,

	/* So does the module. */
	IDEM_WARN_KEY_UNREADABLE,
	IDEM_WARN_WHOAMI_GUEST,
	IDEM_WARN_SECOND_BACKEND,
	IDEM_WARN_OLD_HTTP,
	IDEM_WARN_LISTS_COUPLED,

	IDEM_WARN_COUNT
};

struct idem_warning_set {
	bool has[IDEM_WARN_COUNT];
};

/* The size of a subject that comes from a request, with its NUL. */
#define IDEM_SUBJECT_SIZE 168

/* A warning as one host gives it. */
struct idem_wording {
	const char *code;
	const char *lead;    /* what precedes the cause in a host without locations */
	bool is_about_scope; /* otherwise a listed warning is about requests that escape the guard */
	char cause[640], cure[512];
};

/* Returns the code that a gateway gives the warning. */
const char *idem_warning_code(enum idem_warning warning);

/* Words a warning.  Its texts say what subject and detail stand for; both may be empty. */
void idem_warning_word(enum idem_warning warning, enum idem_host host, struct idem_bytes subject,
                       struct idem_bytes detail, struct idem_wording *ret_wording);

/* Copies a request's text for use as a subject.  It is cut, and unusual bytes become "?". */
void idem_warning_copy_subject(struct idem_bytes text, char ret_subject[IDEM_SUBJECT_SIZE]);

/* Adds the host's warnings that have this code.  False: there are none. */
bool idem_warning_set_add(struct idem_warning_set *set, enum idem_host host, struct idem_bytes code);

/* Writes the host's codes, with commas between them and a NUL after them.  They are cut to fit. */
void idem_warning_list(enum idem_host host, char *buf, size_t size);

#endif
