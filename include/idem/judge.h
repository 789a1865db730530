/*
 * idem/judge.h - what became of a request: executed, refused, not executed, or unknown.
 *
 * The host collects what it saw of one execution, and idem_judge() decides.  The judgement says how the
 * key is settled (idem/guard.h, idem/call.h).
 *
 * All functions here are pure: they keep nothing, cannot fail, and any thread may call them.
 */
#ifndef IDEM_JUDGE_H
#define IDEM_JUDGE_H

#include <idem/problem.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The response field in which a backend says what became of the request. */
#define IDEM_OUTCOME_FIELD "Idempotency-Outcome"

/* What became of a request. */
enum idem_judgement {
	IDEM_JUDGED_NONE = 0,     /* nothing was said; idem_judge() never returns it */
	IDEM_JUDGED_EXECUTED,     /* complete: the response is kept and replayed */
	IDEM_JUDGED_REFUSED,      /* refuse: it is kept, too, and a corrected request may take the key */
	IDEM_JUDGED_NOT_EXECUTED, /* release: a retry is executed */
	IDEM_JUDGED_UNKNOWN,      /* give up: the key is in doubt */
};

/* Added to a digit, an entry for a class of statuses: IDEM_STATUS_CLASS + 5 is "5xx". */
#define IDEM_STATUS_CLASS 1000

/* A list of statuses. */
struct idem_statuses {
	const uint16_t *entries; /* statuses and classes; the caller's */
	size_t count;            /* how many there are */
};

/*
 * What statuses mean.  A status wins over a class; of two equal entries, the one in the earlier list wins.
 * A status that no list covers means "executed".
 */
struct idem_judge_rules {
	struct idem_statuses unknown;      /* the handler may have run, or may still be running */
	struct idem_statuses not_executed; /* nothing was done, and the same request may succeed later */
	struct idem_statuses refused;      /* nothing was done, because the request is wrong */
	bool trust_retry_after;            /* an unknown 503 with Retry-After means "not executed" */
};

/*
 * Unknown: 408, 502, 504, 520 to 527, 530, and 503 without Retry-After.  Not executed: 307, 308, 401, 403,
 * 405, 407, 411, 413, 415, 417, 419, 421, 425, 426, 428, 429, 431, 511, and 503 with Retry-After.
 * Refused: 400, 422.
 */
IDEM_API extern const struct idem_judge_rules idem_judge_rules_default;

/* What the host saw of one execution.  All zero: the request never left. */
struct idem_evidence {
	bool recorded;        /* the service recorded its response in its own transaction (idem/claim.h) */
	bool earlier_doubt;   /* an earlier attempt of the key, or try of the host, may have been executed */
	bool sent;            /* at least one byte of the request may have reached the backend */
	bool claim_sent;      /* the backend was given the claim, to record its response itself */
	bool answered;        /* the backend sent a whole header; the members below describe that answer */
	bool whole;           /* its body came to its end */
	unsigned status;      /* its HTTP status */
	bool retry_after;     /* it has a Retry-After field */
	bool grpc;            /* it has a grpc-status field, in its header or its trailer */
	unsigned grpc_status; /* the value of that field */
	enum idem_judgement said;       /* the backend's word: its IDEM_OUTCOME_FIELD */
	enum idem_judgement configured; /* the operator's word on this answer */
};

/*
 * The first line that applies decides:
 *
 *   recorded                  executed
 *   not sent                  not executed
 *   not answered              unknown
 *   said, else configured     that word, even if the body is cut
 *   not whole                 unknown
 *   earlier doubt, and busy   unknown; busy is a 4xx or 5xx with Retry-After, or gRPC's ABORTED
 *   grpc                      UNAUTHENTICATED, RESOURCE_EXHAUSTED: not executed;
 *                             CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE: unknown; others: executed
 *   status                    as the rules say
 *
 * With claim_sent, a 5xx that the rules would keep is unknown, and so are gRPC's UNKNOWN, ABORTED,
 * INTERNAL and DATA_LOSS: frameworks answer so when the transaction has failed.  Leave it false on version 2
 * of the PostgreSQL schema (idem_postgres_schema_version()), where a backend may commit without finish().
 *
 * After an earlier doubt "not executed" becomes "unknown", and "refused" becomes "executed": the response is
 * kept, and no other request may take the key.
 *
 * If a response that is not whole is to be kept, record it without its body (idem/response.h).
 */
IDEM_API enum idem_judgement idem_judge(const struct idem_judge_rules *rules,
                                        const struct idem_evidence *evidence) IDEM_MUST_CHECK;

/*
 * The words of IDEM_OUTCOME_FIELD: "executed", "refused", "not-executed", "unknown".
 *
 * idem_judgement_name() returns static text, "" for IDEM_JUDGED_NONE.  idem_judgement_parse() takes any
 * letter case, and returns IDEM_JUDGED_NONE for any other text.
 */
IDEM_API const char *idem_judgement_name(enum idem_judgement judgement);
IDEM_API enum idem_judgement idem_judgement_parse(struct idem_bytes word) IDEM_MUST_CHECK;

/* What two field lines say together: IDEM_JUDGED_UNKNOWN if they contradict each other. */
IDEM_API enum idem_judgement idem_judgement_join(enum idem_judgement a,
                                                 enum idem_judgement b) IDEM_MUST_CHECK;

/* The word that one of Idem's own answers carries for another Idem in front of this one. */
IDEM_API enum idem_judgement idem_judgement_of_problem(enum idem_problem_code code) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
