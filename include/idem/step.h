/*
 * idem/step.h - the protocol: what to write to a cell, and what the store's answer means.
 *
 * idem_step() is a pure function over a struct idem_op, without I/O, clock, allocation or randomness.  Its
 * caller, usually a guard (idem/guard.h), performs each idem_io that it asks for, and passes the result back.
 *
 *             claim (absent or expired)
 *   absent --------------------------------> LOCKED (owner, attempt, lease)
 *     ^                                        |    |   ^
 *     |  release: known not to have executed   |    |   | renew
 *     +----------------------------------------+    |   |
 *     ^                                    complete |   | give up, or lease over
 *     |  retain_ms over                             v   v
 *     +------------------------------------- STORED    DOUBT
 *                                                       | claim, with retry_in_doubt:
 *                                                       | LOCKED again, attempt + 1
 *                                                       | resolve: STORED, or LOCKED likewise
 *
 * It enforces these rules:
 *
 *  - Another fingerprint is a mismatch in every state.  The exception is a refusal of the first attempt:
 *    another request replaces it with its own lock, as attempt 1.
 *  - Without retry_in_doubt, a claim leaves a lock with an expired lease unchanged, and gets IDEM_IN_DOUBT.
 *    The lock's owner can still complete it.
 *  - Releasing a later attempt puts the cell back in DOUBT, because the outcome of the first is still
 *    unknown.
 *  - A resolution replaces only the version of the cell that was found in doubt.  If the cell has changed, it
 *    gets the verdict that a claim would get.  But IDEM_RESOLVE_DONE gets IDEM_IN_DOUBT if the cell is gone.
 *  - A lock is retained for lease_ms + ttl_ms, so that the key of a dead owner stays in doubt, and is not
 *    taken for a new one.
 *  - If the store has lost a lock whose lease has not expired, the owner's next write creates the cell again.
 *  - An owner can pass its claim to a service that records the response itself (idem/claim.h).  That record
 *    then stays, however the owner settles, and the owner gets IDEM_REPLAY.
 *  - An io that ended with IDEM_E_INDOUBT may be repeated unchanged within the ttl.  If the first write took
 *    effect, it is recognized by its tag.
 */
#ifndef IDEM_STEP_H
#define IDEM_STEP_H

#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * The number of bytes at the start of a tag that may hold a mark of trust (idem_guard_set_trust()).  A
 * program that rewrites a cell must preserve them.
 */
#define IDEM_TAG_TRUST_LEN 4

/* The operations on a cell. */
enum idem_verb {
	IDEM_CLAIM,    /* ask for the right to execute the request */
	IDEM_COMPLETE, /* record the response of the execution */
	IDEM_RELEASE,  /* free the key: the request was certainly not executed */
	IDEM_RENEW,    /* renew the lease */
	IDEM_GIVE_UP,  /* put the key in doubt: the outcome is unknown */

	/* The resolutions, for a caller that got IDEM_IN_DOUBT and has learned the outcome: */
	IDEM_RESOLVE_DONE,  /* the request was executed: record its response */
	IDEM_RESOLVE_RETRY, /* it was not: ask for the right to execute it */

	/* Whatever is said of IDEM_COMPLETE below also holds for this: */
	IDEM_REFUSE, /* record a response that rejects the request, so that a corrected one may follow */
};

/* The result of an operation.  A resolution has the verdicts of a claim. */
enum idem_verdict {
	IDEM_UNDECIDED = 0, /* not finished, or failed */
	IDEM_EXECUTE,       /* claim: execute the request, then complete, refuse, release or give up */
	IDEM_REPLAY, /* found.payload is the recorded response, except after RENEW.  For verbs other than a
	                claim, the service that was given the claim has recorded it */
	IDEM_IN_PROGRESS, /* claim: another owner holds the lock; see wait_ms */
	IDEM_MISMATCH,    /* claim: the key was used for a different request */
	IDEM_IN_DOUBT,    /* claim: the outcome of an earlier execution is unknown */
	IDEM_RECORDED,    /* other verbs: the write has taken effect, now or earlier */
	IDEM_LOST,        /* other verbs: the lock was lost; nothing was written */
};

/* The durations of a key, and the handling of doubt. */
struct idem_policy {
	uint64_t lease_ms;   /* how long a lock holds without a renewal; > 0 */
	uint64_t ttl_ms;     /* how long a response is replayed after it was recorded; > 0 */
	bool retry_in_doubt; /* execute again when the outcome is not known (at least once) */
};

/* One operation, from its verb to its verdict. */
struct idem_op {
	/* in */
	enum idem_verb verb;                 /* the operation */
	struct idem_policy policy;           /* may differ between the operations on one cell */
	struct idem_id id;                   /* the cell */
	struct idem_fingerprint fingerprint; /* the request */
	struct idem_bytes payload; /* COMPLETE, RESOLVE_DONE: the encoded response; must stay valid */
	struct idem_bytes label;   /* from idem_label_encode(), or empty; must stay valid */
	struct idem_tag owner;     /* all but CLAIM: the tag of the lock (won) or of the doubt (found) */
	uint32_t attempt; /* all but CLAIM: the attempt of that lock or doubt.  Out, with EXECUTE: the attempt
	                     that was won */
	bool held; /* COMPLETE, RELEASE, RENEW, GIVE_UP: the lease has not expired, so a lost cell may be
	              written again */
	struct idem_tag fresh; /* all but RENEW: random, new for each op, not zero */

	/* out, once idem_step() has returned false */
	int status; /* IDEM_OK, or the error that prevented a verdict */
	enum idem_verdict verdict;
	struct idem_tag won; /* EXECUTE, or RECORDED after RENEW: the lock's new tag.  After a failed claim:
	                        the tag that it may have written */
	struct idem_cell found; /* REPLAY, IN_PROGRESS, IN_DOUBT: the cell that was found, or that
	                           RESOLVE_DONE wrote.  MISMATCH: all zero */
	uint64_t wait_ms;       /* IN_PROGRESS: the rest of the other owner's lease; at least 1 */
};

/*
 * Advances op by one step.  Pass NULL as result at first, and after that the idem_io that was performed.
 * result and next may be the same object.  Any thread.
 *
 * Returns true if the caller must perform *next and call again.  All "in" members of *next except done are
 * then set.  A claim takes further steps for as long as other writers change the cell between two of them.
 *
 * Returns false when op->status and op->verdict are set.  found.payload may point into result->seen, so
 * release the io only after using it.  The status is the io's error, IDEM_E_CORRUPT for a cell in an unknown
 * state, or IDEM_E_INVALID for an unknown verb or a resolution with retry_in_doubt.  After IDEM_E_INDOUBT,
 * the caller may perform the same io again, and continue with that result.
 *
 * The attempt number stops at UINT32_MAX.
 */
IDEM_API bool idem_step(struct idem_op *op, const struct idem_io *result,
                        struct idem_io *next) IDEM_MUST_CHECK;

/*
 * Returns true for a refusal that another request may replace.  This is a STORED cell with a mark at the end
 * of its tag, so stores treat it as an ordinary record.  Any thread.
 */
IDEM_API bool idem_cell_is_correctable(const struct idem_cell *cell) IDEM_MUST_CHECK;

/* Returns the static name of a verdict, such as "in_progress", or "invalid".  Any thread. */
IDEM_API const char *idem_verdict_name(enum idem_verdict verdict);

#ifdef __cplusplus
}
#endif

#endif
