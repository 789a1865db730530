/*
 * Checks and writes a key's pin, after its own cell has given a verdict and before the host hears of that.
 *
 * A caller's pin is found by the key and the fingerprint, and names the cell that may execute them:
 *
 *   own lock won -> write the pin -- applied -----------------------------> EXECUTE
 *                       ^   | it names another cell
 *                       |   v
 *                       +- read that cell -- it has this request ---------> release the own lock; MISMATCH
 *            (it is gone, or refused)
 *
 * A pin is rewritten even if it names the own cell already.  Otherwise a rival that had seen that cell absent
 * could still take the pin.  No guard removes a pin, and one that names an absent cell means nothing.  So a
 * crash or a late write at any step can leave a doubt, but never lets two scopes execute.
 *
 * A host's pin is found by the key's id.  A first attempt writes it, and every other use of the key reads it.
 *
 * Now and then, a request that has won its lock first replaces the pin of its route.
 */
#include <stdlib.h>

#include "../base/sha256.h"
#include "guard_internal.h"
#include "guard_replace.h"

_Static_assert(sizeof IDEM_PIN_PREFIX - 1 == IDEM_ID_LEN / 2, "the prefix is half an id");
_Static_assert(IDEM_FINGERPRINT_LEN == IDEM_ID_LEN, "a fingerprint can hold an id");

void
idem_guard_set_pin(struct idem_guard *guard, enum idem_pin_kind kind, struct idem_bytes text)
{
	guard->pin_kind = kind;
	guard->pin_text = text;
}

void
idem_guard_set_route_pin(struct idem_guard *guard, struct idem_route_pin *pin)
{
	guard->route_pin = pin;
}

enum idem_pin_kind
idem_guard_refusing_pin(const struct idem_guard *guard)
{
	return guard->pin_stage == IDEM_PIN_REFUSED ? guard->pin_kind : IDEM_PIN_NONE;
}

/* The steps return true if guard->io is the next io, and false if the op has ended. */

static bool
end(struct idem_guard *guard, enum idem_pin_stage stage, int status, enum idem_verdict verdict)
{
	guard->pin_stage = stage;
	guard->op.status = status;
	guard->op.verdict = verdict;
	return false;
}

static bool
refuse(struct idem_guard *guard)
{
	guard->op.found = (struct idem_cell){0};
	return end(guard, IDEM_PIN_REFUSED, IDEM_OK, IDEM_MISMATCH);
}

static bool
fail(struct idem_guard *guard, int status)
{
	return end(guard, IDEM_PIN_FAILED, status, IDEM_UNDECIDED);
}

static bool
start_io(struct idem_guard *guard, enum idem_pin_stage stage, const struct idem_id *id)
{
	guard->pin_stage = stage;
	guard->io.id = *id;
	guard->io.want_payload = false;
	guard->io.status = IDEM_PENDING;
	guard->io.applied = false;
	return true;
}

/* No cell has the expected tag, so the swap only reads. */
static bool
read_cell(struct idem_guard *guard, enum idem_pin_stage stage, const struct idem_id *id)
{
	memset(&guard->io.expect, 0xff, sizeof guard->io.expect);
	guard->io.write = (struct idem_cell){.state = IDEM_ABSENT};
	return start_io(guard, stage, id);
}

/* Nothing renews the lease during these steps.  If it has ended, another request may have taken the key. */
static bool
admit(struct idem_guard *guard)
{
	if (guard->pin_verdict == IDEM_EXECUTE && guard->pin_stage != IDEM_PIN_READING_LOCK &&
	    guard->env->loop->ops->now_ms(guard->env->loop) - guard->op_since_ms >= guard->op.policy.lease_ms)
		return read_cell(guard, IDEM_PIN_READING_LOCK, &guard->op.id);
	return end(guard, IDEM_PIN_IDLE, IDEM_OK, guard->pin_verdict);
}

static bool
follow_lock_read(struct idem_guard *guard)
{
	const struct idem_cell *cell = &guard->io.seen;

	if (cell->state == IDEM_LOCKED && idem_tag_same_owner(&cell->tag, &guard->op.won))
		return admit(guard);
	guard->key_used = true;
	return fail(guard, IDEM_E_UNAVAILABLE);
}

/*
 * A record's ttl begins when its execution ends, so a pin lives a little longer.  A host's pin prevents a
 * leak, so it also outlives a record that has replaced a doubt at its last moment.
 */
static uint64_t
find_retention(const struct idem_guard *guard)
{
	const struct idem_policy *policy = &guard->op.policy;
	uint64_t ttl_ms = policy->ttl_ms < UINT64_MAX / 4 ? policy->ttl_ms : UINT64_MAX / 4;

	return policy->lease_ms + ttl_ms + ttl_ms / 16 + (guard->pin_kind == IDEM_PIN_HOST ? ttl_ms : 0);
}

static bool
write_cell(struct idem_guard *guard, enum idem_pin_stage stage)
{
	static const struct idem_response record = {.status = 204, .body_kept = true, .label = {"pin", 3}};
	struct idem_pin *pin = guard->pin;
	struct idem_cell *cell = &guard->io.write;

	idem_response_encode_head(&record, pin->record);
	*cell = (struct idem_cell){.state = IDEM_STORED,
	                           .attempt = 1,
	                           .retain_ms = find_retention(guard),
	                           .fingerprint = pin->owner,
	                           .payload = {pin->record, idem_response_head_len(&record)}};
	/* The random part of the lock's tag, and the mark of a record that may be replaced. */
	memcpy(cell->tag.b, guard->op.won.b + IDEM_TAG_TRUST_LEN, IDEM_MARK_AT);
	memcpy(cell->tag.b + IDEM_MARK_AT, IDEM_INTERIM_MARK, sizeof IDEM_INTERIM_MARK);
	guard->io.expect = pin->seen_tag;
	return start_io(guard, stage, &pin->id);
}

static bool
write_pin(struct idem_guard *guard)
{
	return write_cell(guard, IDEM_PIN_WRITING);
}

static bool
is_free_or_ours(const struct idem_guard *guard, const struct idem_cell *pin)
{
	return pin->state == IDEM_ABSENT ||
	       memcmp(&pin->fingerprint, &guard->pin->owner, IDEM_FINGERPRINT_LEN) == 0 ||
	       (guard->former_id.set && memcmp(&pin->fingerprint, &guard->former_id.id, IDEM_ID_LEN) == 0);
}

static bool
follow_write(struct idem_guard *guard)
{
	const struct idem_io *io = &guard->io;
	struct idem_id rival;

	if (io->applied)
		return admit(guard);
	guard->pin->seen_tag = io->seen.state != IDEM_ABSENT ? io->seen.tag : (struct idem_tag){0};
	/* This write was applied before, and that answer was lost. */
	if (memcmp(&guard->pin->seen_tag, &io->write.tag, IDEM_TAG_LEN) == 0)
		return admit(guard);
	if (is_free_or_ours(guard, &io->seen))
		return write_pin(guard);
	if (guard->pin_kind == IDEM_PIN_HOST)
		return guard->op.attempt == 1 ? write_pin(guard) : refuse(guard);
	/* The redirect that has led here can have the same fingerprint.  Its pin holds for the whole scope.
	 */
	if (guard->hops > 0 && memcmp(io->seen.fingerprint.b, guard->op.id.b, IDEM_ID_LEN / 2) == 0)
		return admit(guard);
	guard->key_used = true;
	memcpy(rival.b, io->seen.fingerprint.b, IDEM_ID_LEN);
	return read_cell(guard, IDEM_PIN_READING_RIVAL, &rival);
}

static bool
may_have_executed(const struct idem_guard *guard, const struct idem_cell *cell)
{
	return cell->state != IDEM_ABSENT && !idem_cell_is_correctable(cell) &&
	       idem_guard_is_this_request(guard, cell);
}

/* ---- beginning ---- */

/* Stored cells depend on how these hashes are made. */
static bool
hash(uint8_t purpose, const uint8_t fixed[IDEM_SHA256_LEN], struct idem_bytes text,
     uint8_t digest[IDEM_SHA256_LEN])
{
	struct idem_sha256 sha;

	return idem_sha256_init(&sha) == IDEM_OK && idem_sha256_add(&sha, &purpose, 1) == IDEM_OK &&
	       idem_sha256_add(&sha, fixed, IDEM_SHA256_LEN) == IDEM_OK &&
	       idem_sha256_add(&sha, text.data, text.len) == IDEM_OK &&
	       idem_sha256_end(&sha, digest) == IDEM_OK;
}

bool
idem_pin_name_for_host(const struct idem_id *key, struct idem_id *ret_pin)
{
	if (!hash('H', key->b, (struct idem_bytes){"", 0}, ret_pin->b))
		return false;
	memcpy(ret_pin->b, IDEM_PIN_PREFIX, IDEM_ID_LEN / 2);
	return true;
}

static bool
name_pin(struct idem_guard *guard)
{
	const struct idem_id *id = idem_guard_found_id(guard);
	struct idem_pin *pin = guard->pin;
	bool named;

	pin->seen_tag = (struct idem_tag){0};
	if (guard->pin_kind == IDEM_PIN_HOST) {
		named = idem_pin_name_for_host(id, &pin->id) &&
		        hash('N', id->b, guard->pin_text, pin->owner.b);
	} else {
		named = hash(guard->pin_kind == IDEM_PIN_CALLER ? 'C' : 'I', guard->op.fingerprint.b,
		             guard->pin_text, pin->id.b);
		memcpy(pin->owner.b, id->b, IDEM_ID_LEN);
	}
	memcpy(pin->id.b, IDEM_PIN_PREFIX, IDEM_ID_LEN / 2);
	return named;
}

/* The next io would end the life of the payload that was found. */
static bool
keep_payload(struct idem_guard *guard)
{
	struct idem_bytes *payload = &guard->op.found.payload;
	void *copy;

	if (payload->len == 0)
		return true;
	copy = malloc(payload->len);
	if (copy == NULL)
		return false;
	payload->data = memcpy(copy, payload->data, payload->len);
	free(guard->record);
	guard->record = copy;
	return true;
}

static void
restart_timeout(struct idem_guard *guard)
{
	guard->op_until_ms = guard->env->loop->ops->now_ms(guard->env->loop) + guard->env->store_timeout_ms;
}

static bool
begin_key_pin(struct idem_guard *guard)
{
	restart_timeout(guard);
	if (guard->pin_kind == IDEM_PIN_NONE)
		return admit(guard);
	if (!name_pin(guard))
		return fail(guard, IDEM_E_NOMEM);
	return guard->pin_verdict == IDEM_EXECUTE ? write_pin(guard)
	                                          : read_cell(guard, IDEM_PIN_READING, &guard->pin->id);
}

/* ---- the route's pin ---- */

static bool
begin_route_pin(struct idem_guard *guard)
{
	struct idem_pin *pin = guard->pin;

	restart_timeout(guard);
	pin->id = (struct idem_id){0};
	memcpy(pin->id.b, IDEM_PIN_PREFIX, IDEM_ID_LEN / 2);
	memcpy(pin->id.b + IDEM_ID_LEN / 2, &guard->route_pin->path, sizeof guard->route_pin->path);
	pin->owner = guard->route_pin->settings;
	pin->seen_tag = (struct idem_tag){0};
	return write_cell(guard, IDEM_PIN_WRITING_ROUTE);
}

/* It only serves a warning, so the request goes on after an error or a lost race. */
static bool
follow_route_write(struct idem_guard *guard)
{
	struct idem_route_pin *route = guard->route_pin;
	const struct idem_io *io = &guard->io;

	if (guard->detached) /* and so the host's pin and its text are gone */
		return admit(guard);
	route->was_reached |= io->status == IDEM_OK;
	if (io->status != IDEM_OK || io->applied || route->had_earlier || io->seen.state == IDEM_ABSENT)
		return begin_key_pin(guard);
	restart_timeout(guard);
	route->had_earlier = true;
	route->earlier = io->seen.fingerprint;
	guard->pin->seen_tag = io->seen.tag;
	return write_cell(guard, IDEM_PIN_WRITING_ROUTE);
}

/* ---- what the guard calls ---- */

bool
idem_guard_pin_begin(struct idem_guard *guard)
{
	struct idem_op *op = &guard->op;
	bool executes = op->verdict == IDEM_EXECUTE;
	bool uses_cell =
		(op->verdict == IDEM_REPLAY || op->verdict == IDEM_IN_DOUBT) && op->verb != IDEM_RESOLVE_DONE;

	if (!executes && !(uses_cell && guard->pin_kind == IDEM_PIN_HOST))
		return false;
	guard->pin_verdict = op->verdict;
	if (guard->pin == NULL)
		guard->pin = malloc(sizeof *guard->pin);
	if (guard->pin == NULL || (!executes && !keep_payload(guard)))
		return fail(guard, IDEM_E_NOMEM);
	op->status = IDEM_PENDING;
	op->verdict = IDEM_UNDECIDED;
	return executes && guard->route_pin != NULL ? begin_route_pin(guard) : begin_key_pin(guard);
}

bool
idem_guard_pin_step(struct idem_guard *guard)
{
	const struct idem_io *io = &guard->io;

	if (guard->pin_stage == IDEM_PIN_WRITING_ROUTE)
		return follow_route_write(guard);
	if (io->status != IDEM_OK)
		return fail(guard, io->status);
	if (guard->pin_stage == IDEM_PIN_WRITING)
		return follow_write(guard);
	if (guard->pin_stage == IDEM_PIN_READING_LOCK)
		return follow_lock_read(guard);
	if (guard->pin_stage == IDEM_PIN_READING_RIVAL)
		return may_have_executed(guard, &io->seen) ? refuse(guard) : write_pin(guard);
	return is_free_or_ours(guard, &io->seen) ? admit(guard) : refuse(guard);
}
