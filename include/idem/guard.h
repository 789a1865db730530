/*
 * idem/guard.h - the life of one guarded request, for those who serve HTTP.
 *
 * The idea.  A host makes a guard for a request that carries a key, begins it,
 * and does as the verdict says.  After IDEM_EXECUTE it runs the request and
 * settles the guard with exactly one of complete, refuse, release or give up.  The guard does what has to go
 * on meanwhile: it renews the lease every third of it, holds a waiting duplicate
 * until the first one is done, repeats a store operation whose answer was
 * lost, and finishes a completion even if the HTTP request is gone by then.
 *
 *   guard = new(...)
 *   begin -> verdict EXECUTE ----> complete / refuse / release / give_up -> settled
 *                    REPLAY, IN_PROGRESS, MISMATCH, IN_DOUBT: answer, free
 *                    IN_DOUBT, and somebody knows: resolve -> a verdict as after begin
 *
 * Invariants.
 *
 *  - A response may be sent to a client only after settled() said IDEM_OK and
 *    IDEM_RECORDED (or after the host decided what a failed store means); after IDEM_REPLAY, the one that was
 *    found.
 *  - free() may be called at any time, by a host whose client has gone too, and is the last call on
 *    the guard.  No callback comes after it.  What has been started goes on in the background on the loop:
 *    a completion is finished; a claim, or a resolution to execute, that turns out to have been won is
 *    released, which after a doubt puts it back in doubt.  A guard that was told to execute and is freed
 * unsettled gives up: its request may have been executed, and nobody knows.
 *  - The store and the loop must outlive every guard and its background work;
 *    env->busy counts them.
 *
 * Threads.  One guard belongs to one thread, the loop's.  Callbacks come from the
 * loop or the store, never from inside a call on the guard.
 */
#ifndef IDEM_GUARD_H
#define IDEM_GUARD_H

#include <idem/claim.h>
#include <idem/fingerprint.h>
#include <idem/loop.h>
#include <idem/response.h>
#include <idem/step.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * What guards do, for a host that counts it: all four are called, from inside whatever made it happen, on the
 * loop's thread.  Nothing of the guard, its store or its loop may be called from inside.  Freed guards that
 * go on in the background are counted too.
 */
struct idem_guard_meter {
	/* Microseconds of a clock that never goes back. */
	uint64_t (*now_us)(struct idem_guard_meter *meter);

	/*
	 * An operation has ended: look at op->verb, op->status and, if that is IDEM_OK, op->verdict.  Each
	 * try of an operation that is repeated in the background is one.  One that was given up because
	 * another took its place is none.
	 */
	void (*op_ended)(struct idem_guard_meter *meter, const struct idem_op *op, uint64_t took_us);

	/* A guard begins to wait for somebody else's execution; and no longer does.  In pairs. */
	void (*wait_began)(struct idem_guard_meter *meter);
	void (*wait_ended)(struct idem_guard_meter *meter);
};

/*
 * What many guards share.  The host owns it; it must outlive every guard made with it, the background work of
 * freed guards included (see busy).
 */
struct idem_guard_env {
	struct idem_store *store; /* where the keys are; opened on loop */
	struct idem_loop *loop;   /* the host's, or idem_poll_loop_new() */

	/*
	 * Fills buf with len bytes nobody can guess.  IDEM_OK or IDEM_E_RANDOM.
	 * NULL: idem_random(), which is OpenSSL's RAND_bytes().  Tests give a
	 * seeded one.
	 */
	int (*random)(void *random_data, void *buf, size_t len);
	void *random_data;

	/* Random bytes for the next tags, so that the source is asked once for many.  Starts zeroed; the
	 * guards' own. */
	uint8_t spare_random[128 * IDEM_TAG_LEN];
	size_t spare_random_len;
	unsigned spare_random_forks; /* a child of fork() asks for its own */

	/* How long a store operation may take before it counts as failed.  > 0. */
	uint64_t store_timeout_ms;

	/* NULL: nobody counts.  It must live as long as this. */
	struct idem_guard_meter *meter;

	/* Guards alive, the background work of freed ones included.  Starts as 0; read only. */
	size_t busy;
};

/* One guarded request. */
struct idem_guard;

/* What a host is told of. */
struct idem_guard_events {
	/* After begin(), await() or a resolution returned IDEM_PENDING: status and verdict are known now. */
	void (*decided)(struct idem_guard *guard, void *host);

	/*
	 * After a settlement returned IDEM_PENDING: the store has answered, or
	 * its time is over.  Comes once.
	 */
	void (*settled)(struct idem_guard *guard, void *host);

	/*
	 * Optional.  A renewal found that the lock belongs to somebody else by
	 * now (IDEM_LOST): the execution goes on, but its result will not be kept.  At most once.
	 */
	void (*lost)(struct idem_guard *guard, void *host);
};

/* Which request, and how long it may take. */
struct idem_guard_request {
	struct idem_id id;                   /* whose key, and which: idem_id_make() */
	struct idem_fingerprint fingerprint; /* what is asked for: idem_fingerprint_make() */
	struct idem_policy policy;           /* its lease and ttl, and what becomes of a doubt */
	uint64_t wait_ms; /* how long to wait for an execution that is under way; 0: not at all */

	/*
	 * What people call the request by, or empty; at most IDEM_LABEL_MAX bytes.  Kept while there is no
	 * response; the host puts it into the record too (idem/response.h).
	 */
	struct idem_bytes label;
};

/*
 * Makes a guard.  request is copied, and so is its label; env and events must outlive it.  host is handed to
 * every event.  IDEM_OK, IDEM_E_INVALID (a duration that must not be zero is, or the label is too long), or
 * IDEM_E_NOMEM.
 */
IDEM_API int idem_guard_new(struct idem_guard_env *env, const struct idem_guard_request *request,
                            const struct idem_guard_events *events, void *host,
                            struct idem_guard **ret_guard) IDEM_MUST_CHECK;

/*
 * Before begin(): a cell with one of these fingerprints (idem_fingerprint_former()) counts as this request's.
 * They are only compared: a takeover or a resolution writes the request's own fingerprint.  former is copied.
 * Replaying such a cell takes a second read; if that fails, idem_guard_key_used() is true.
 */
IDEM_API void idem_guard_set_former(struct idem_guard *guard, const struct idem_former_fingerprints *former);

/*
 * Before begin(), for a host that has changed its scopes: id is the same key in the caller's former scope,
 * and is copied.  A cell there decides the verdict, also for waits and resolutions, unless the request's own
 * id has one that is as far along.  Locks and records are written only under the request's own id.  A former
 * lock whose lease is over is put in doubt before it is replaced, so that its owner can no longer commit.
 *
 * A new key costs one more read.  Looking and claiming are not one atomic step: another host that claims the
 * former id between them, or later, executes the request too.
 */
IDEM_API void idem_guard_set_former_id(struct idem_guard *guard, const struct idem_id *id);

/* Whether a client could have chosen its scope, and so another caller's. */
enum idem_trust {
	IDEM_TRUST_ANY,        /* the default: it uses every cell, and marks none */
	IDEM_TRUST_VERIFIED,   /* it marks its cells, and cannot use one that is marked as unverified */
	IDEM_TRUST_UNVERIFIED, /* it cannot use a verified caller's cell */
	IDEM_TRUST_COMPETING,  /* the same, and it marks its cells as unverified */
	IDEM_TRUST_SUSPECT,    /* like IDEM_TRUST_COMPETING, but it cannot use a cell without a mark either */
};

/*
 * Before begin(): the trust in the request's scope, and in its former scope.  A cell that the request cannot
 * use is neither shown nor replaced: the verdict is IDEM_MISMATCH.  That holds under the former id too,
 * because the request may be a retry.
 */
IDEM_API void idem_guard_set_trust(struct idem_guard *guard, enum idem_trust own, enum idem_trust former);

/* After IDEM_MISMATCH: was that the reason? */
IDEM_API bool idem_guard_met_other_trust(const struct idem_guard *guard) IDEM_MUST_CHECK;

/* The id of the cell that the verdict is about, the request's own, or the former.  Owned by the guard. */
IDEM_API const struct idem_id *idem_guard_found_id(const struct idem_guard *guard);

/*
 * Claims the key.  Once.  IDEM_OK: decided already, look at the status and verdict; events->decided
 * will not be called.  IDEM_PENDING: it will.  Nothing else is returned.
 */
IDEM_API int idem_guard_begin(struct idem_guard *guard) IDEM_MUST_CHECK;

/*
 * After the verdict IDEM_IN_PROGRESS: waits up to wait_ms for that execution.  A host that limits its waiting
 * requests begins without a wait, and calls this for the requests that it has room for.  IDEM_PENDING:
 * events->decided will be called, as after begin().  IDEM_OK: wait_ms is 0, and the verdict stays.
 * IDEM_E_INVALID: the guard has another verdict, or waits already.
 */
IDEM_API int idem_guard_await(struct idem_guard *guard, uint64_t wait_ms) IDEM_MUST_CHECK;

/*
 * The result of begin(), or of the resolution after it.  Status IDEM_OK: the verdict is one of EXECUTE,
 * REPLAY, IN_PROGRESS, MISMATCH, IN_DOUBT.  A negative status: the store failed (IDEM_E_FULL, _UNAVAILABLE,
 * _INDOUBT, _CORRUPT, _NOMEM, _RANDOM); nothing may be executed on the strength of this guard.  After
 * IDEM_E_INDOUBT the guard itself sees to it in the background that a claim that was won unnoticed is
 * released.
 */
IDEM_API int idem_guard_status(const struct idem_guard *guard);
IDEM_API enum idem_verdict idem_guard_verdict(const struct idem_guard *guard);

/*
 * After a negative status: did the store show that the key is in use before it failed, for example while this
 * request waited?  A host that executes requests unguarded during an outage must then refuse this one.
 */
IDEM_API bool idem_guard_key_used(const struct idem_guard *guard) IDEM_MUST_CHECK;

/*
 * What was found (see struct idem_op); with REPLAY its payload is the record (idem/response.h), valid until
 * idem_guard_free().  With EXECUTE: attempt is the number of this execution.
 */
IDEM_API const struct idem_cell *idem_guard_found(const struct idem_guard *guard);
IDEM_API uint32_t idem_guard_attempt(const struct idem_guard *guard);

/*
 * Resolve a guard whose verdict is IDEM_IN_DOUBT, when somebody who knows what became of the request was
 * asked.  That may take any time: nothing is held meanwhile.  What is replaced is the very doubt that was
 * found (its cell is DOUBT, or LOCKED with a lease that is over); if another has resolved it, or its owner
 * has come back, that stays.
 *
 * resolve_done(): it was executed, and record, a buffer from malloc(3) holding an encoded response, is its
 * response.  It is taken over in every case.  The key is done with it from now on, for ttl_ms.  A guard whose
 * verdict is IDEM_REPLAY may be resolved so, too, if the response that was found has no body (body_kept).
 * resolve_retry(): it was not executed.  This request may execute it, as if the policy had said
 * retry_in_doubt.
 *
 * IDEM_OK: decided already; IDEM_PENDING: events->decided will be called; both as begin(), and as after
 * begin() status and verdict tell what is so: REPLAY (found is the record given, or another's that came
 * first), EXECUTE, IN_PROGRESS (after waiting, as begin() does), MISMATCH, or once more IN_DOUBT: what was
 * found is another doubt now, or, after resolve_done() alone, nothing at all (found.state is IDEM_ABSENT).
 * What idem_guard_found() pointed to before is no longer valid.  IDEM_E_INVALID: there is no doubt to
 * resolve.
 *
 * A store that fails is told by the status, as after begin().  A resolve_retry() that was applied
 * unnoticed is put back in doubt in the background.  A resolve_done() is tried while store_timeout_ms lasts;
 * then the doubt is as it was, or the record is there.  After IDEM_E_FULL the host may resolve once more,
 * with a shorter record.
 */
IDEM_API int idem_guard_resolve_done(struct idem_guard *guard, void *record, size_t len) IDEM_MUST_CHECK;
IDEM_API int idem_guard_resolve_retry(struct idem_guard *guard) IDEM_MUST_CHECK;

/*
 * With EXECUTE, until the guard is settled: the claim, for a service that finishes it in its own transaction
 * (idem/claim.h).  IDEM_OK; IDEM_E_INVALID: there is none; IDEM_E_ENCRYPTED: the store has a key file, and
 * the service would record its response in plain text.  *ret_claim is untouched on failure.
 */
IDEM_API int idem_guard_claimed(const struct idem_guard *guard, struct idem_claim *ret_claim) IDEM_MUST_CHECK;

/*
 * With EXECUTE, until the guard is settled: the beginning of this execution's tags, which is a secret.
 * IDEM_OK; IDEM_E_INVALID: there is no execution.
 */
IDEM_API int idem_guard_owner(const struct idem_guard *guard,
                              uint8_t ret_owner[IDEM_TAG_OWNER_LEN]) IDEM_MUST_CHECK;

/* IN_PROGRESS: what the other owner's lease has left, at least 1 and at most lease_ms. */
IDEM_API uint64_t idem_guard_lease_left_ms(const struct idem_guard *guard);

/* How long begin() waited for another execution, and how long store operations took in all, by the loop's
 * clock. */
IDEM_API uint64_t idem_guard_waited_ms(const struct idem_guard *guard);
IDEM_API uint64_t idem_guard_store_ms(const struct idem_guard *guard);

/*
 * Settle a guard whose verdict is EXECUTE; exactly one of these, once.  IDEM_OK: settled, look at
 * idem_guard_settled_status() and _verdict(); events->settled will not be called.  IDEM_PENDING: it will.
 * IDEM_E_INVALID: nothing to settle.
 *
 * complete() takes over record, a buffer from malloc(3) holding an encoded response, in every case.
 *
 * refuse() is complete() for a request that had no effect because it was wrong.  Retries get the response; a
 * request with another fingerprint takes the key and is executed, unless this is a later attempt.
 *
 * If the store fails, the settled status is negative, and the guard goes on trying in the background, until
 * it succeeds or the lease that was last renewed is over.  After IDEM_E_FULL the host may settle once more,
 * with a shorter record or by giving up: that takes the place of what is being tried.
 */
IDEM_API int idem_guard_complete(struct idem_guard *guard, void *record, size_t len) IDEM_MUST_CHECK;
IDEM_API int idem_guard_refuse(struct idem_guard *guard, void *record, size_t len) IDEM_MUST_CHECK;
IDEM_API int idem_guard_release(struct idem_guard *guard) IDEM_MUST_CHECK;
IDEM_API int idem_guard_give_up(struct idem_guard *guard) IDEM_MUST_CHECK;

/*
 * IDEM_OK with a verdict, or the store's failure.
 *
 * IDEM_RECORDED, IDEM_LOST: see idem/step.h.  IDEM_REPLAY: the service to whom the claim was given has
 * recorded its response itself, whatever was made of its answer.  idem_guard_found()->payload is the record,
 * valid until idem_guard_free(), and that is what the client is to be sent: retries will see it.
 */
IDEM_API int idem_guard_settled_status(const struct idem_guard *guard);
IDEM_API enum idem_verdict idem_guard_settled_verdict(const struct idem_guard *guard);

/* The host's last call on a guard; see the invariants.  NULL is allowed. */
IDEM_API void idem_guard_free(struct idem_guard *guard);

/* The default source of randomness.  IDEM_OK or IDEM_E_RANDOM.  Any thread. */
IDEM_API int idem_random(void *unused, void *buf, size_t len) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
