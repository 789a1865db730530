/* A guard from its making to the verdict, and its end. */
#include <stdlib.h>
#include <string.h>

#include <idem/encryption.h>

#include "guard_internal.h"
#include "guard_replace.h"

static int
keep_label(struct idem_guard *guard, struct idem_bytes label)
{
	if (label.len == 0)
		return IDEM_OK;
	guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX);
	if (guard->label == NULL)
		return IDEM_E_NOMEM;
	guard->op.label = (struct idem_bytes){guard->label, idem_label_encode(label, guard->label)};
	return IDEM_OK;
}

static void
claim_again(struct idem_guard *guard)
{
	if (idem_guard_claim(guard) == IDEM_OK)
		guard->events->decided(guard, guard->host);
}

int
idem_guard_new(struct idem_guard_env *env, const struct idem_guard_request *request,
               const struct idem_guard_events *events, void *host, struct idem_guard **ret_guard)
{
	struct idem_guard *guard;

	if (env->store_timeout_ms == 0 || request->policy.lease_ms == 0 || request->policy.ttl_ms == 0 ||
	    request->label.len > IDEM_LABEL_MAX)
		return IDEM_E_INVALID;
	guard = malloc(sizeof *guard);
	if (guard == NULL)
		return IDEM_E_NOMEM;
	/* Not by memset(): compilers make a calloc() of the two, which in glibc passes by what the thread has
	 * just freed. */
	*guard = (struct idem_guard){
		.env = env,
		.events = events,
		.host = host,
		.wait_ms = request->wait_ms,
		.own_fingerprint = request->fingerprint,
		.woken = claim_again,
		.op.policy = request->policy,
		.op.id = request->id,
		.op.fingerprint = request->fingerprint,
		.status = IDEM_PENDING,
		.settled_status = IDEM_PENDING,
	};
	if (keep_label(guard, request->label) != IDEM_OK) {
		free(guard);
		return IDEM_E_NOMEM;
	}
	env->busy++;
	*ret_guard = guard;
	return IDEM_OK;
}

/* A store without room for a response may have some for a shorter one. */
static enum idem_guard_phase
phase_after_failure(const struct idem_guard *guard)
{
	return guard->op.verb == IDEM_RESOLVE_DONE && guard->op.status == IDEM_E_FULL ? IDEM_GUARD_DOUBTING
	                                                                              : IDEM_GUARD_OVER;
}

static bool
may_have_won(const struct idem_guard *guard)
{
	if (guard->pin.upkeep != IDEM_PIN_NO_UPKEEP || guard->hops_ahead > 0 ||
	    (guard->submit != NULL && idem_guard_submit_is_busy(guard)))
		return false;
	if (guard->pin.stage != IDEM_PIN_IDLE)
		return guard->pin.verdict == IDEM_EXECUTE;
	return guard->op.status == IDEM_E_INDOUBT && guard->op.verb != IDEM_RESOLVE_DONE &&
	       guard->former_id.stage == IDEM_FORMER_SWAP;
}

static void
release_unused_lock(struct idem_guard *guard)
{
	if (may_have_won(guard)) {
		guard->lease_until_ms = idem_guard_now(guard) + guard->op.policy.lease_ms;
		idem_guard_release_behind(guard, &guard->op.won, guard->op.attempt);
	}
}

static int
claim_failed(struct idem_guard *guard)
{
	guard->status = guard->op.status;
	guard->verdict = IDEM_UNDECIDED;
	guard->phase = phase_after_failure(guard);
	if (guard->phase == IDEM_GUARD_OVER)
		memset(&guard->op.found, 0, sizeof guard->op.found);
	release_unused_lock(guard);
	return IDEM_OK;
}

static int
claim_won(struct idem_guard *guard)
{
	guard->status = IDEM_OK;
	guard->verdict = IDEM_EXECUTE;
	guard->owner = guard->op.won;
	guard->attempt = guard->op.attempt;
	guard->lease_until_ms = guard->op_since_ms + guard->op.policy.lease_ms;
	guard->redirects = guard->leads_to_result = false; /* of an answer that has resolved nothing */
	guard->phase = IDEM_GUARD_EXECUTING;
	idem_guard_keep_alive(guard);
	return IDEM_OK;
}

/* IDEM_OK: begin() has its result; IDEM_PENDING: the guard waits for another's execution. */
static int
claim_decided(struct idem_guard *guard)
{
	guard->lease_left_ms = guard->op.wait_ms;
	if (guard->op.verdict == IDEM_IN_PROGRESS && idem_guard_wait(guard) == IDEM_PENDING)
		return IDEM_PENDING;
	idem_guard_wait_end(guard);
	if (guard->op.status != IDEM_OK)
		return claim_failed(guard);
	if (guard->op.verdict == IDEM_EXECUTE)
		return claim_won(guard);
	guard->status = IDEM_OK;
	guard->verdict = guard->op.verdict;
	guard->phase = guard->verdict == IDEM_IN_DOUBT ? IDEM_GUARD_DOUBTING : IDEM_GUARD_OVER;
	guard->owner = guard->op.found.tag;
	guard->attempt = guard->op.found.attempt;
	release_unused_lock(guard);
	return IDEM_OK;
}

/* The host has gone meanwhile; nothing was executed. */
static void
claim_ended_alone(struct idem_guard *guard)
{
	if (may_have_won(guard)) {
		(void)claim_failed(guard);
	} else if (guard->op.status == IDEM_OK && guard->op.verdict == IDEM_EXECUTE) {
		guard->owner = guard->op.won;
		guard->lease_until_ms = guard->op_since_ms + guard->op.policy.lease_ms;
		idem_guard_release_behind(guard, &guard->owner, guard->op.attempt);
	} else {
		idem_guard_destroy(guard);
	}
}

static void
claim_ended(struct idem_guard *guard)
{
	if (guard->detached)
		claim_ended_alone(guard);
	else if (claim_decided(guard) == IDEM_OK)
		guard->events->decided(guard, guard->host);
}

int
idem_guard_claim_by(struct idem_guard *guard, enum idem_verb verb)
{
	guard->phase = IDEM_GUARD_CLAIMING;
	guard->op.verb = verb;
	guard->pin.stage = IDEM_PIN_IDLE;
	guard->pin.was_offered = guard->offer.is_confirmed = false;
	if (idem_guard_op_start(guard, claim_ended) == IDEM_PENDING)
		return IDEM_PENDING;
	return claim_decided(guard);
}

int
idem_guard_claim(struct idem_guard *guard)
{
	return idem_guard_claim_by(guard, IDEM_CLAIM);
}

int
idem_guard_begin(struct idem_guard *guard)
{
	return idem_guard_claim(guard);
}

int
idem_guard_continue(struct idem_guard *guard)
{
	guard->status = idem_guard_replace(guard, &guard->op.found);
	guard->verdict = IDEM_UNDECIDED;
	return guard->status == IDEM_OK ? idem_guard_claim(guard) : IDEM_OK;
}

void
idem_guard_free(struct idem_guard *guard)
{
	if (guard == NULL || guard->detached)
		return;
	guard->detached = true;
	idem_guard_meter_wait_ended(guard);
	switch (guard->phase) {
	case IDEM_GUARD_CLAIMING:
	case IDEM_GUARD_SETTLING:
	case IDEM_GUARD_BACKGROUND:
		return; /* what is on its way ends by itself */
	case IDEM_GUARD_EXECUTING:
		idem_guard_give_up_behind(guard);
		return;
	default:
		idem_guard_destroy(guard);
	}
}

int
idem_guard_status(const struct idem_guard *guard)
{
	return guard->status;
}

enum idem_verdict
idem_guard_verdict(const struct idem_guard *guard)
{
	return guard->verdict;
}

bool
idem_guard_key_used(const struct idem_guard *guard)
{
	return guard->key_used;
}

const struct idem_cell *
idem_guard_found(const struct idem_guard *guard)
{
	return &guard->op.found;
}

uint32_t
idem_guard_attempt(const struct idem_guard *guard)
{
	return guard->attempt;
}

int
idem_guard_owner(const struct idem_guard *guard, uint8_t ret_owner[IDEM_TAG_OWNER_LEN])
{
	if (guard->phase != IDEM_GUARD_EXECUTING)
		return IDEM_E_INVALID;
	memcpy(ret_owner, guard->owner.b, IDEM_TAG_OWNER_LEN);
	return IDEM_OK;
}

int
idem_guard_claimed(const struct idem_guard *guard, struct idem_claim *ret_claim)
{
	if (guard->phase != IDEM_GUARD_EXECUTING)
		return IDEM_E_INVALID;
	if (idem_store_unwrap(guard->env->store) != guard->env->store)
		return IDEM_E_ENCRYPTED;
	ret_claim->id = guard->op.id;
	memcpy(ret_claim->owner, guard->owner.b, sizeof ret_claim->owner);
	ret_claim->attempt = guard->attempt;
	ret_claim->ttl_ms =
		guard->submit != NULL ? idem_guard_submit_claim_ttl_ms(guard) : guard->op.policy.ttl_ms;
	return IDEM_OK;
}

uint64_t
idem_guard_lease_left_ms(const struct idem_guard *guard)
{
	return guard->lease_left_ms;
}

uint64_t
idem_guard_waited_ms(const struct idem_guard *guard)
{
	return guard->waited_ms;
}

uint64_t
idem_guard_store_ms(const struct idem_guard *guard)
{
	return guard->store_ms;
}
