/*
 * idem/judge.h - the outcome of a request: executed, refused, not executed, or unknown.
 *
 * The host collects evidence about one execution, and idem_judge() decides.  The judgement says how to settle
 * the key (idem/guard.h, idem/call.h).
 *
 * All functions here are pure: they keep no argument, cannot fail, and may be called from any thread.
 */
#ifndef IDEM_JUDGE_H
#define IDEM_JUDGE_H

#include <idem/problem.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The response header in which a backend states the outcome of a request. */
#define IDEM_OUTCOME_FIELD "Idempotency-Outcome"

/* The outcome of a request, and how its key is to be settled. */
enum idem_judgement {
	IDEM_JUDGED_NONE = 0,     /* no outcome was stated; idem_judge() never returns this */
	IDEM_JUDGED_EXECUTED,     /* complete: the response is kept and replayed */
	IDEM_JUDGED_REFUSED,      /* refuse: likewise, but a corrected request may take the key */
	IDEM_JUDGED_NOT_EXECUTED, /* release: a retry is executed */
	IDEM_JUDGED_UNKNOWN,      /* give up: the key is in doubt */
};

/* Add the first digit to get the entry for a class of statuses: IDEM_STATUS_CLASS + 5 is "5xx". */
#define IDEM_STATUS_CLASS 1000

/* A list of HTTP statuses. */
struct idem_statuses {
	const uint16_t *entries; /* statuses and classes, owned by the caller */
	size_t count;            /* the number of entries */
};

/*
 * The outcomes of HTTP statuses.  An exact status takes precedence over a class.  If two lists have the same
 * entry, the earlier list wins.  A status that no list covers means "executed".
 */
struct idem_judge_rules {
	struct idem_statuses unknown;      /* the handler may have run, or may still be running */
	struct idem_statuses not_executed; /* nothing was done, and the same request may succeed later */
	struct idem_statuses refused;      /* nothing was done, because the request is wrong */
	bool trust_retry_after;            /* an unknown 503 with Retry-After means "not executed" */
};

/*
 * The default rules.  Unknown: 408, 502, 504, 520 to 527, 530, and 503 without Retry-After.  Not executed:
 * 307, 308, 401, 403, 405, 407, 411, 413, 415, 417, 419, 421, 425, 426, 428, 429, 431, 511, and 503 with
 * Retry-After.  Refused: 400, 422.
 */
IDEM_API extern const struct idem_judge_rules idem_judge_rules_default;

/* What the host observed of one execution.  All zero means that the request was never sent. */
struct idem_evidence {
	bool recorded;        /* the service recorded its response in its own transaction (idem/claim.h) */
	bool earlier_doubt;   /* an earlier attempt, or an earlier try by the host, may have been executed */
	bool sent;            /* at least one byte of the request may have reached the backend */
	bool claim_sent;      /* the backend was given the claim, to record its response itself */
	bool answered;        /* the backend sent a complete response header, described below */
	bool whole;           /* its body is complete */
	unsigned status;      /* its HTTP status */
	bool retry_after;     /* it has a Retry-After field */
	bool grpc;            /* it has a grpc-status field, in its header or its trailer */
	unsigned grpc_status; /* the value of that field */
	enum idem_judgement said;       /* the outcome in its IDEM_OUTCOME_FIELD */
	enum idem_judgement configured; /* the outcome that the operator has configured for it */
};

/*
 * Returns the outcome of an execution.  The first line that applies decides:
 *
 *   recorded                  executed
 *   not sent                  not executed
 *   not answered              unknown
 *   said, else configured     that outcome, even if the body is incomplete
 *   not whole                 unknown
 *   earlier doubt, and busy   unknown; busy is a 4xx or 5xx with Retry-After, or gRPC's ABORTED
 *   grpc                      UNAUTHENTICATED, RESOURCE_EXHAUSTED: not executed;
 *                             CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE: unknown; others: executed
 *   status                    as the rules say
 *
 * With claim_sent, a 5xx is unknown unless the rules say "not executed", and so are gRPC's UNKNOWN, ABORTED,
 * INTERNAL and DATA_LOSS, because frameworks send these after a failed transaction.
 *
 * With earlier_doubt, "not executed" becomes "unknown", and "refused" becomes "executed": the response is
 * kept, and no other request may take the key.
 *
 * To keep an incomplete response, record it without its body (idem/response.h).
 */
IDEM_API enum idem_judgement idem_judge(const struct idem_judge_rules *rules,
                                        const struct idem_evidence *evidence) IDEM_MUST_CHECK;

/*
 * Convert between a judgement and its value in IDEM_OUTCOME_FIELD: "executed", "refused", "not-executed" or
 * "unknown".  idem_judgement_name() returns static text, which is "" for IDEM_JUDGED_NONE.
 * idem_judgement_parse() ignores letter case, and returns IDEM_JUDGED_NONE for any other text.
 */
IDEM_API const char *idem_judgement_name(enum idem_judgement judgement);
IDEM_API enum idem_judgement idem_judgement_parse(struct idem_bytes word) IDEM_MUST_CHECK;

/*
 * Combines the values of two header lines.  IDEM_JUDGED_NONE yields the other value, and two that contradict
 * each other yield IDEM_JUDGED_UNKNOWN.
 */
IDEM_API enum idem_judgement idem_judgement_join(enum idem_judgement a,
                                                 enum idem_judgement b) IDEM_MUST_CHECK;

/*
 * Returns the outcome that one of Idem's own error responses states, for another Idem in front of this one.
 */
IDEM_API enum idem_judgement idem_judgement_of_problem(enum idem_problem_code code) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
