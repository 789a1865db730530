/*
 * idem/call.h - guards an operation from any thread, and waits for the result.
 *
 * The idea.  A program opens a store once.  For each operation that must happen once, it begins a call,
 * follows its verdict, and settles it:
 *
 *   idem_open("lmdb:/var/lib/idem", ...)
 *
 *   idem_begin() -> EXECUTE: do it, then exactly one of
 *                              idem_finish()   here is the response
 *                              idem_release()  it was certainly not executed
 *                              idem_abandon()  the outcome is unknown
 *                   REPLAY: idem_call_response() is the response
 *                   IN_PROGRESS, MISMATCH: refuse
 *                   IN_DOUBT: refuse; or, if you know the outcome, idem_resolve_done() or
 *                             idem_resolve_retry(), and follow the new verdict
 *   idem_call_free()
 *
 * Meanwhile the lease is renewed, until the call is settled or freed.  Send a response only
 * after idem_finish() returned IDEM_OK and the verdict is IDEM_RECORDED.
 *
 * This is idem/guard.h with a thread and a loop of its own, for programs that may block.  Programs with an
 * event loop use that header instead.
 *
 * Threads.  A handle may be used by any number of threads at once.  A call belongs to one thread at a time.
 * Functions that block say so, and have a variant that does not (..._async()).  No lock is held while the
 * store works.  No function is a cancellation point (pthread_cancel(3)), and none may be called from a signal
 * handler.
 *
 * Processes.  Any number of them may have the same store open, each with a handle of its own.  After fork() a
 * child must open its own.  On its parent's handle and calls, the functions that use the store return
 * IDEM_E_FORKED, and idem_close() and idem_call_free() do nothing.  fork() may wait half a second for a
 * handle that is connecting (see idem/postgres.h), so fork before you open where you can.
 */
#ifndef IDEM_CALL_H
#define IDEM_CALL_H

#include <idem/claim.h>
#include <idem/fingerprint.h>
#include <idem/guard.h>
#include <idem/key.h>
#include <idem/response.h>
#include <idem/step.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The defaults of struct idem_options. */
#define IDEM_DEFAULT_STORE_TIMEOUT_MS ((uint64_t)1000)
#define IDEM_DEFAULT_LEASE_MS ((uint64_t)60 * 1000)
#define IDEM_DEFAULT_TTL_MS ((uint64_t)24 * 3600 * 1000)

/* A handle: an open store, and the thread that works with it. */
struct idem;

/* The settings of a handle.  All zero selects the defaults. */
struct idem_options {
	uint64_t store_timeout_ms; /* how long the store may take for one step; 0: the default */
	uint64_t lease_ms;         /* how long a dead process' calls stay in progress; 0: the default */
	uint64_t ttl_ms;     /* how long a response answers retries, from its completion; 0: the default */
	bool retry_in_doubt; /* execute again when the outcome is not known (at least once) */

	/*
	 * Receives one sentence when trouble with the store begins or ends, at most once a minute for each
	 * kind.  It runs on the handle's thread, or inside idem_open(), and must not call functions of this
	 * header.  It must be quick, because no lease is renewed meanwhile.  May be NULL.
	 */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;
};

/*
 * Opens a store (idem/open.h has the URIs; and "memory:[?size=SIZE&key_file=FILE]" is one of this handle
 * alone, of 64 MB if nothing is said) and starts its thread, in which all signals are blocked.  options may
 * be NULL.  Blocks until the store is open, but does not wait for a server.
 *
 * IDEM_OK; IDEM_E_INVALID (an invalid URI), IDEM_E_NOMEM, IDEM_E_SYSTEM (no thread, no
 * descriptor), or what the store's own function returns.  why (cap bytes, NUL included) gets one sentence
 * that names the fault and its fix, or "".
 */
IDEM_API int idem_open(const char *uri, const struct idem_options *options, struct idem **ret_idem, char *why,
                       size_t cap) IDEM_MUST_CHECK;

/*
 * Closes the store and ends its thread; NULL is allowed.  Every call must have been freed.  Blocks until
 * their background work is done, such as repeating a failed write, but at most for one lease and two store
 * timeouts.  A call that was not freed must not be used afterwards, and its key is in doubt when its lease
 * expires.  Call it before exit(), because that thread may be using OpenSSL.
 */
IDEM_API void idem_close(struct idem *idem);

/* Identifies an operation and its caller. */
struct idem_request {
	struct idem_id id;                   /* of the scope and the key: idem_id_make() */
	struct idem_fingerprint fingerprint; /* of the request: idem_fingerprint_make() */
	struct idem_bytes label; /* for operators ("POST /charges"), or empty; up to IDEM_LABEL_MAX bytes */
	uint64_t wait_ms; /* how long idem_begin() waits for an execution that is under way; 0: not at all */
};

/*
 * Fills *ret_request for an HTTP request.  scope names the caller (an account), operation names the request
 * ("POST /charges"), and every byte of body counts.  label and wait_ms become empty and 0.  For keys see
 * idem/key.h; for bodies that come in pieces, or as JSON, idem/fingerprint.h.  The first three arguments
 * correspond to the module's idempotency_scope, idempotency_key and idempotency_fingerprint.
 *
 * IDEM_OK or IDEM_E_NOMEM.  Any thread.
 */
IDEM_API int idem_request_make(struct idem_bytes scope, const struct idem_key *key,
                               struct idem_bytes operation, struct idem_bytes body,
                               struct idem_request *ret_request) IDEM_MUST_CHECK;

/* One guarded operation. */
struct idem_call;

/*
 * Claims the key.  Blocks for the store, and for up to wait_ms if the key is being executed.
 *
 * IDEM_OK: *ret_call is made, and its verdict is one of IDEM_EXECUTE, IDEM_REPLAY, IDEM_IN_PROGRESS,
 * IDEM_MISMATCH, IDEM_IN_DOUBT.  Else nothing is made, and nothing may be executed: IDEM_E_INVALID (a label
 * that is too long), IDEM_E_FORKED, IDEM_E_NOMEM, IDEM_E_RANDOM, and of the store: IDEM_E_FULL,
 * IDEM_E_UNAVAILABLE, IDEM_E_INDOUBT (there was no answer in time: a claim that succeeded nevertheless is
 * released in the background), IDEM_E_CORRUPT, IDEM_E_VERSION.
 */
IDEM_API int idem_begin(struct idem *idem, const struct idem_request *request,
                        struct idem_call **ret_call) IDEM_MUST_CHECK;

/*
 * idem_begin() in two steps, for a program that sets a trust, that has records of version 0.1, or that
 * executes requests unguarded while the store is down.
 *
 * idem_call_new() copies request, its label, and former (idem_fingerprint_former(), or NULL).  A key with one
 * of the former fingerprints counts as this request's; they are compared and never written.  It does not
 * wait.  IDEM_OK, IDEM_E_FORKED or IDEM_E_NOMEM.
 *
 * idem_call_begin() waits and returns as idem_begin() does; IDEM_E_INVALID if the call was begun before.
 * Free the call in every case.
 */
IDEM_API int idem_call_new(struct idem *idem, const struct idem_request *request,
                           const struct idem_former_fingerprints *former,
                           struct idem_call **ret_call) IDEM_MUST_CHECK;
IDEM_API int idem_call_begin(struct idem_call *call) IDEM_MUST_CHECK;

/*
 * Says how far the request's scope can be trusted (idem/guard.h).  Call it between idem_call_new() and the
 * beginning of the call.  The default is IDEM_TRUST_ANY, which can use every caller's records.  On a store
 * that is shared with a gateway, pass IDEM_TRUST_COMPETING for a scope that the client has chosen, such as
 * its Authorization field, and IDEM_TRUST_VERIFIED for an account whose credentials you have checked.
 *
 * IDEM_OK; IDEM_E_INVALID: the call has begun, or trust is none of its values; IDEM_E_FORKED.
 */
IDEM_API int idem_call_set_trust(struct idem_call *call, enum idem_trust trust) IDEM_MUST_CHECK;

/*
 * After IDEM_MISMATCH, tells whether the key belongs to a caller of the other kind of trust.  The request may
 * then be a retry, so answer outcome-unknown: key-reused would make the client choose a new key.
 */
IDEM_API bool idem_call_met_other_trust(const struct idem_call *call) IDEM_MUST_CHECK;

/*
 * After a failed claim, tells whether the store had shown the key to be in use, for example while this call
 * waited.  A program that executes requests unguarded during an outage must then refuse this one.
 */
IDEM_API bool idem_call_key_used(const struct idem_call *call) IDEM_MUST_CHECK;

/*
 * Returns the verdict of idem_begin() or of a resolution.  After the call was settled, it is IDEM_RECORDED,
 * IDEM_LOST, or IDEM_REPLAY.
 */
IDEM_API enum idem_verdict idem_call_verdict(const struct idem_call *call);

/* After IDEM_EXECUTE, returns the number of this execution of the key, from 1. */
IDEM_API uint32_t idem_call_attempt(const struct idem_call *call);

/* After IDEM_IN_PROGRESS, returns what is left of the running execution's lease; at least 1. */
IDEM_API uint64_t idem_call_lease_left_ms(const struct idem_call *call);

/*
 * After IDEM_REPLAY, decodes the response.  It points into the call, and is valid until that is freed.
 * IDEM_OK; IDEM_E_INVALID (another verdict); IDEM_E_CORRUPT or IDEM_E_VERSION (the record cannot be read);
 * IDEM_E_ROUTED (idem_response_has_route()).  After an error, answer outcome-unknown.
 */
IDEM_API int idem_call_response(const struct idem_call *call,
                                struct idem_response *ret_response) IDEM_MUST_CHECK;

/* After IDEM_REPLAY, tells whether the response is a refusal that a corrected request may replace. */
IDEM_API bool idem_call_is_correctable(const struct idem_call *call) IDEM_MUST_CHECK;

/*
 * Tells whether another execution has taken the key over, because the lease could not be renewed in time. The
 * result will then not be recorded.  With retry_in_doubt it is also true if settling failed after the lease
 * had expired, because a retry may have taken the key.
 */
IDEM_API bool idem_call_is_lost(const struct idem_call *call);

/*
 * After settling has failed, tells whether the lease had expired by then.  A program that calls
 * idem_resolve_retry() must then withhold its response, because a retry may have taken the key over.
 */
IDEM_API bool idem_call_lease_expired(const struct idem_call *call) IDEM_MUST_CHECK;

/*
 * These settle a call whose verdict is IDEM_EXECUTE.  Call exactly one of them, once.  They block for the
 * store.  IDEM_OK: look at the verdict.  IDEM_RECORDED: done.  IDEM_LOST: another execution had taken the key
 * over, and nothing was written.  IDEM_REPLAY: the service has recorded a response with its claim
 * (idem_call_claimed()); send idem_call_response().
 *
 * Errors: IDEM_E_INVALID (nothing to settle, or a response that breaks a limit of idem/response.h);
 * IDEM_E_FORKED; IDEM_E_NOMEM; and those of the store, after which the write is repeated in the background
 * until the lease expires.  After IDEM_E_FULL the call may be settled once more, with a shorter response
 * (body_kept false) or by idem_abandon().
 *
 * idem_finish() copies the response, without the fields that every answer has anew
 * (idem_response_field_left_out()), and gives it the request's label if it has none.
 *
 * idem_refuse() is idem_finish() for a request that had no effect because it was wrong.  Retries get the
 * response; a corrected request takes the key and is executed, unless this is a later attempt.
 */
IDEM_API int idem_finish(struct idem_call *call, const struct idem_response *response) IDEM_MUST_CHECK;
IDEM_API int idem_refuse(struct idem_call *call, const struct idem_response *response) IDEM_MUST_CHECK;
IDEM_API int idem_release(struct idem_call *call) IDEM_MUST_CHECK;
IDEM_API int idem_abandon(struct idem_call *call) IDEM_MUST_CHECK;

/*
 * Sets the cause that idem_abandon() records for operators, such as "timeout".  The default is "gave-up". The
 * text is copied, and has at most 23 of the characters a-z, 0-9 and "-".  Use few different ones, because
 * keys in doubt are grouped by it.  Do not call this while a settlement is pending.
 *
 * IDEM_OK; IDEM_E_INVALID: it is no such text; IDEM_E_FORKED.
 */
IDEM_API int idem_call_set_cause(struct idem_call *call, const char *cause) IDEM_MUST_CHECK;

/*
 * After IDEM_EXECUTE, gets the claim, for a service whose data are in the store's PostgreSQL database.  With
 * the claim, it records its response in the transaction of its work (idem/postgres_transaction.h).  After the
 * COMMIT, whatever its result, settle the call with idem_abandon(): IDEM_REPLAY means that it was committed.
 * IDEM_OK; IDEM_E_INVALID (another verdict); IDEM_E_ENCRYPTED (the store has a key file, and the service
 * would record its response in plain text).  *ret_claim is untouched on failure.
 */
IDEM_API int idem_call_claimed(const struct idem_call *call, struct idem_claim *ret_claim) IDEM_MUST_CHECK;

/* Returns idem_postgres_schema_version() at the time of the claim.  Never fails. */
IDEM_API unsigned idem_call_schema_version(const struct idem_call *call) IDEM_MUST_CHECK;

/*
 * These resolve a call whose verdict is IDEM_IN_DOUBT, once the program knows the outcome, for example from
 * its own database.  Finding that out may take any time, because nothing is locked meanwhile.
 *
 * idem_resolve_done(): it was executed, and this response is recorded.
 * idem_resolve_retry(): it was not executed and will not be, so this call may execute it.
 *
 * They block for the store, and for up to wait_ms if the key is being executed by now.  IDEM_OK: there is a
 * verdict, as after idem_begin().  IDEM_IN_DOUBT means that the key has changed and is in doubt again.
 * Errors: IDEM_E_INVALID (there is no doubt, or a response that breaks a limit of idem/response.h);
 * IDEM_E_FORKED; IDEM_E_NOMEM; and those of the store, after which nothing may be executed, and only
 * IDEM_E_FULL allows to resolve once more, with a shorter response (body_kept false).
 */
IDEM_API int idem_resolve_done(struct idem_call *call, const struct idem_response *response) IDEM_MUST_CHECK;
IDEM_API int idem_resolve_retry(struct idem_call *call) IDEM_MUST_CHECK;

/*
 * These variants do not block, for threads that serve many requests at once.  After IDEM_OK, told() is called
 * exactly once, maybe before the function has returned, with the result of the blocking variant.  Until then,
 * do not use or free the call.  After an error (IDEM_E_INVALID, IDEM_E_FORKED, IDEM_E_NOMEM) told() is not
 * called.
 *
 * told() runs on the handle's thread.  It must be quick, and may call only those functions of this header
 * that do not block.
 *
 * idem_begin_async(): *ret_call is made before told() comes, also if the claim fails: free it in every case.
 */
typedef void (*idem_told)(struct idem_call *call, int result, void *data);
IDEM_API int idem_begin_async(struct idem *idem, const struct idem_request *request, idem_told told,
                              void *data, struct idem_call **ret_call) IDEM_MUST_CHECK;
IDEM_API int idem_call_begin_async(struct idem_call *call, idem_told told, void *data) IDEM_MUST_CHECK;
IDEM_API int idem_finish_async(struct idem_call *call, const struct idem_response *response, idem_told told,
                               void *data) IDEM_MUST_CHECK;
IDEM_API int idem_refuse_async(struct idem_call *call, const struct idem_response *response, idem_told told,
                               void *data) IDEM_MUST_CHECK;
IDEM_API int idem_release_async(struct idem_call *call, idem_told told, void *data) IDEM_MUST_CHECK;
IDEM_API int idem_abandon_async(struct idem_call *call, idem_told told, void *data) IDEM_MUST_CHECK;
IDEM_API int idem_resolve_done_async(struct idem_call *call, const struct idem_response *response,
                                     idem_told told, void *data) IDEM_MUST_CHECK;
IDEM_API int idem_resolve_retry_async(struct idem_call *call, idem_told told, void *data) IDEM_MUST_CHECK;

/* Frees the call without blocking; NULL is allowed.  An execution that was not settled is abandoned.
 */
IDEM_API void idem_call_free(struct idem_call *call);

#ifdef __cplusplus
}
#endif

#endif
