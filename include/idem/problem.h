/*
 * idem/problem.h - Idem's own error responses, as problem details (RFC 9457).
 *
 * Each problem has a stable code, an HTTP status, a title and a detail.  The title comes from
 * draft-ietf-httpapi-idempotency-key-header if that has one.  The default texts contain neither the key nor
 * any other data of a request.
 *
 * Any thread may call these functions.  They do not check the code, which must be one of enum
 * idem_problem_code.
 */
#ifndef IDEM_PROBLEM_H
#define IDEM_PROBLEM_H

#include <idem/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The problems, each with its default status and its name. */
enum idem_problem_code {
	IDEM_PROBLEM_KEY_MISSING,        /* 400 key-missing */
	IDEM_PROBLEM_KEY_INVALID,        /* 400 key-invalid */
	IDEM_PROBLEM_SCOPE_MISSING,      /* 400 scope-missing */
	IDEM_PROBLEM_KEY_REUSED,         /* 422 key-reused */
	IDEM_PROBLEM_IN_PROGRESS,        /* 409 in-progress; the host may choose 429 */
	IDEM_PROBLEM_OUTCOME_UNKNOWN,    /* 409 outcome-unknown */
	IDEM_PROBLEM_RESPONSE_NOT_KEPT,  /* 409 response-not-kept */
	IDEM_PROBLEM_STORE_UNAVAILABLE,  /* 503 store-unavailable */
	IDEM_PROBLEM_TOKEN_INVALID,      /* 401 token-invalid; the host adds WWW-Authenticate */
	IDEM_PROBLEM_TOKEN_KEY_UNKNOWN,  /* 503 token-key-unknown */
	IDEM_PROBLEM_KEY_EXPIRED,        /* 412 key-expired */
	IDEM_PROBLEM_CALLER_UNAVAILABLE, /* 503 caller-unavailable */
	IDEM_PROBLEM_CALLER_CHANGED,     /* 409 caller-changed */
};

#define IDEM_PROBLEM_COUNT 13     /* the number of codes */
#define IDEM_PROBLEM_URL_MAX 4096 /* the maximum length of docs_url, in bytes */

/* The Content-Type of the document. */
#define IDEM_PROBLEM_MEDIA_TYPE "application/problem+json"

/* A problem to render.  Only code is required: zero selects the default for each other member. */
struct idem_problem {
	enum idem_problem_code code; /* the problem */
	unsigned status;             /* 0: the default status */
	struct idem_bytes detail;    /* empty: the default detail */
	struct idem_bytes docs_url;  /* the type is docs_url#NAME, or without it urn:idem:problem:NAME */
	unsigned original_status;    /* for RESPONSE_NOT_KEPT; 0 omits the member */
	struct idem_bytes original_location; /* for RESPONSE_NOT_KEPT; empty omits the member */
};

/* Return a code's stable name, as static text ("key-missing"), and its default HTTP status. */
IDEM_API const char *idem_problem_name(enum idem_problem_code code);
IDEM_API unsigned idem_problem_status(enum idem_problem_code code);

/* Return a code's title and its default detail.  Both are static, and need no escaping in JSON or HTML. */
IDEM_API const char *idem_problem_title(enum idem_problem_code code);
IDEM_API const char *idem_problem_detail(enum idem_problem_code code);

/*
 * Renders the JSON document.  *ret_json gets *ret_len bytes without a final NUL, which the caller frees with
 * free(3).  An original_location that is not UTF-8 is omitted, because it comes from the backend.
 *
 * Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID if detail or docs_url is not UTF-8, or docs_url is longer
 * than IDEM_PROBLEM_URL_MAX.
 */
IDEM_API int idem_problem_render(const struct idem_problem *problem, char **ret_json,
                                 size_t *ret_len) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
