/*
 * When two scenes are one state.  Tags and responses count by the order in which they are met, a time by
 * whether it is over, and members that nothing reads again do not count.
 */
#include <string.h>

#include "../digest.h"
#include "guard_replace.h"
#include "scene.h"

/* An owner's count of writes may begin anywhere. */
static void
add_tag(struct digest *digest, const struct idem_tag *tag)
{
	unsigned name;
	struct {
		uint64_t owner;
		uint32_t mark, count;
	} parts;

	memcpy(&parts, tag->b, sizeof parts);
	if (parts.mark == (uint32_t)parts.owner)
		parts.mark = 0;
	/* A pin's tag begins with its count of renewals. */
	if (memcmp(tag->b + IDEM_MARK_AT, IDEM_INTERIM_MARK, sizeof IDEM_INTERIM_MARK) == 0) {
		parts.count = tag->b[0];
		memset(&parts.owner, 0, 1);
	}
	name = add_named(digest, &digest->owners, parts.owner);
	if ((digest->counted >> name & 1) == 0)
		digest->first_counts[name] = parts.count;
	digest->counted |= (uint64_t)1 << name;
	add(digest, (uint64_t)parts.mark << 32 | (parts.count - digest->first_counts[name]));
}

/* Only a backend that is asked tells one later attempt from another. */
static uint64_t
attempt_of(uint32_t attempt)
{
	return setup.way == ASK || attempt < 2 ? attempt : 2;
}

static void
add_response(struct digest *digest, const struct response *response)
{
	add_named(digest, &digest->responses, response->serial);
	add(digest, 2U * response->body + response->harmless);
}

static void
add_cell(struct digest *digest, const struct idem_cell *cell, const struct response *record)
{
	add(digest, cell->state);
	if (cell->state == IDEM_ABSENT)
		return;
	add_tag(digest, &cell->tag);
	add(digest, attempt_of(cell->attempt) << 8 | cell->fingerprint.b[0]);
	if (cell->state == IDEM_STORED)
		add_response(digest, record);
}

static void
add_operation(struct digest *digest, const struct request *request)
{
	const struct idem_guard *guard = &request->guard;
	const struct idem_op *op = &guard->op;

	add(digest, attempt_of(op->attempt) << 8 | op->verb << 1 | guard->io_in_doubt);
	/* These decide whether its release is repeated. */
	add(digest, 2U * idem_guard_claim_is_unanswered(guard) + (guard->status == IDEM_E_INDOUBT));
	if (guard->phase != IDEM_GUARD_CLAIMING)
		add_tag(digest, &op->fresh);
	add_tag(digest, guard->phase == IDEM_GUARD_CLAIMING ? &op->won : &op->owner);
	if (op->verb == IDEM_COMPLETE || op->verb == IDEM_REFUSE)
		add_response(digest, &request->response);
	if (op->status != IDEM_PENDING)
		return; /* it will begin anew */
	add(digest, 4U * guard->io_pending + 2U * op->held + (guard->op_until_ms > scene.now_ms));
	if (guard->phase == IDEM_GUARD_CLAIMING && guard->pin.stage != IDEM_PIN_IDLE) {
		add(digest, 2U * guard->pin.stage + (guard->op_since_ms == scene.now_ms));
		add_tag(digest, &guard->pin.seen_tag);
	}
	if (guard->phase == IDEM_GUARD_CLAIMING && setup.riders != NO_RIDERS)
		add(digest, 4U * guard->offer.is_confirmed + 2U * (idem_io_rider(&guard->io) != NULL) +
		                    (guard->op_since_ms == scene.now_ms));
	add(digest, guard->pin.upkeep);
	if (guard->pin.upkeep == IDEM_PIN_RENEWING) {
		add_tag(digest, &guard->put_off.expect);
		add_cell(digest, &guard->put_off.write, &request->response);
	}
	add_tag(digest, &guard->io.expect);
	add_cell(digest, &guard->io.write, &request->response);
}

static void
add_guard(struct digest *digest, const struct request *request)
{
	const struct idem_guard *guard = &request->guard;

	add(digest, 8U * guard->phase + 4U * guard->lost + 2U * guard->timer.armed +
	                    (guard->lease_until_ms > scene.now_ms));
	add_tag(digest, &guard->pin.cells[0].written);
	add(digest, guard->pin.cells[0].until_ms / ERA_MS);
	if (guard->phase == IDEM_GUARD_EXECUTING || guard->phase == IDEM_GUARD_DOUBTING) {
		add_tag(digest, &guard->owner);
		add(digest, attempt_of(guard->attempt) << 8 | request->renewals);
	}
	if (guard->op.status == IDEM_PENDING || guard->phase == IDEM_GUARD_BACKGROUND)
		add_operation(digest, request);
}

static void
add_request(struct digest *digest, const struct request *request)
{
	bool working = request->backend == WORKING;
	uint64_t owner;

	add(digest, 16U * request->at + 8U * working + 4U * request->unoffered + 2U * request->has_guard +
	                    request->has_cancelled);
	if (request->at == GONE && !working && !request->has_guard && !request->has_cancelled)
		return;
	add(digest, 4U * request->body + 2U * request->is_old + request->caller);
	memcpy(&owner, request->lock.b, sizeof owner);
	add_named(digest, &digest->owners, owner);
	if (working)
		add(digest, attempt_of(request->attempt));
	else if (request->at == EXECUTING)
		add_response(digest, &request->response);
	if (request->has_cancelled) {
		add_tag(digest, &request->cancelled.expect);
		add_cell(digest, &request->cancelled.write, &request->cancelled.response);
		add_cell(digest, &request->cancelled.rider, &scene.pin.record);
	}
	if (request->has_guard)
		add_guard(digest, request);
}

static void
add_key(struct digest *digest, const struct key *key)
{
	add_cell(digest, &key->cell, &key->record);
	add(digest, 2U * key->fenced + (key->cell.state == IDEM_LOCKED && key->written_ms == scene.now_ms));
	add(digest, key->cell.state != IDEM_ABSENT ? key->written_ms / ERA_MS : 0);
	add_response(digest, &key->effect);
	add_named(digest, &digest->responses, key->shown);
}

/* Which request is the first one makes no difference: they are sorted by what each is alone. */
static void
sort_requests(const struct request *ret_sorted[REQUESTS_MAX])
{
	uint64_t alone[REQUESTS_MAX];
	struct digest digest;

	for (unsigned i = 0; i < setup.requests; i++) {
		unsigned at = i;

		digest_begin(&digest);
		add_request(&digest, &scene.requests[i]);
		for (; at > 0 && alone[at - 1] > digest.hash; at--) {
			alone[at] = alone[at - 1];
			ret_sorted[at] = ret_sorted[at - 1];
		}
		alone[at] = digest.hash;
		ret_sorted[at] = &scene.requests[i];
	}
}

uint64_t
scene_hash(void)
{
	const struct request *sorted[REQUESTS_MAX] = {NULL};
	struct digest digest;

	sort_requests(sorted);
	digest_begin(&digest);
	add(&digest, 8U * scene.faults + 2U * scene.purge + scene.may_leave_pin);
	add(&digest, scene.now_ms / ERA_MS);
	add_key(&digest, &scene.keys[0]);
	add_key(&digest, &scene.keys[1]);
	add_key(&digest, &scene.pin);
	add_cell(&digest, &scene.purged, &scene.pin.record);
	for (unsigned i = 0; i < REQUESTS_MAX && sorted[i] != NULL; i++)
		add_request(&digest, sorted[i]);
	return digest.hash != 0 ? digest.hash : 1;
}
