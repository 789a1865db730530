/* Marks the record of a redirect, and leads the request that follows it to a cell of its own. */
#include "guard_redirect.h"

#include "../base/sha256.h"
#include "../formats/target.h"
#include "guard_internal.h"
#include "guard_replace.h"

/* Browsers follow as many. */
#define HOPS_MAX 20

/*
 * A redirect's tag ends with this mark, three bytes of its target's hash, and two of the hash of that
 * target's end.  Stored cells depend on that.
 */
static const uint8_t redirect_mark[] = {'3', '0', '7'};

#define HASHES_AT (IDEM_MARK_AT + sizeof redirect_mark)
#define WHOLE_BITS UINT64_C(0xffffff)
#define END_BITS (UINT64_C(0xffff) << 24)

static uint64_t
hash_both(struct idem_bytes base, struct idem_bytes reference)
{
	uint64_t end = idem_target_hash_end(reference.len > 0 ? reference : base);

	return (idem_target_hash(base, reference) & WHOLE_BITS) | (end << 24 & END_BITS);
}

void
idem_guard_set_target(struct idem_guard *guard, struct idem_bytes target, const struct idem_fingerprint *twin)
{
	guard->has_twin = twin != NULL;
	if (twin != NULL)
		guard->twin = *twin;
	guard->target = target;
}

bool
idem_guard_note_redirect(struct idem_guard *guard, struct idem_bytes location)
{
	const struct idem_bytes itself = {0};
	uint64_t own = hash_both(guard->target, itself);

	guard->redirects = location.len == 0 || idem_target_hash(guard->target, location) !=
	                                                idem_target_hash(guard->target, itself);
	guard->location = hash_both(guard->target, location);
	/* A retry must never pass for the request that follows the redirect. */
	if (((guard->location ^ own) & WHOLE_BITS) == 0)
		guard->location ^= WHOLE_BITS;
	if (((guard->location ^ own) & END_BITS) == 0)
		guard->location ^= END_BITS;
	return guard->redirects;
}

void
idem_guard_redirect_mark(const struct idem_guard *guard, struct idem_tag *tag)
{
	uint64_t hashes = guard->location;

	memcpy(tag->b + IDEM_MARK_AT, redirect_mark, sizeof redirect_mark);
	for (size_t i = HASHES_AT; i < IDEM_TAG_LEN; i++, hashes >>= 8)
		tag->b[i] = (uint8_t)hashes;
}

/* The next id stays in the same scope. */
static bool
advance(struct idem_id *id)
{
	uint8_t digest[IDEM_SHA256_LEN];
	struct idem_sha256 sha;

	if (idem_sha256_init(&sha) != IDEM_OK || idem_sha256_add(&sha, "R", 1) != IDEM_OK ||
	    idem_sha256_add(&sha, id->b, IDEM_ID_LEN) != IDEM_OK || idem_sha256_end(&sha, digest) != IDEM_OK)
		return false;
	memcpy(id->b + IDEM_ID_LEN / 2, digest, IDEM_ID_LEN / 2);
	return true;
}

static bool
is_redirect(const struct idem_cell *cell)
{
	return cell->state == IDEM_STORED &&
	       memcmp(cell->tag.b + IDEM_MARK_AT, redirect_mark, sizeof redirect_mark) == 0;
}

bool
idem_redirect_advance(const struct idem_cell *cell, struct idem_id *id)
{
	return is_redirect(cell) && advance(id);
}

/* Tells whether these bits of the redirect that guard->io has found name the request's target. */
static bool
names_target(const struct idem_guard *guard, uint64_t bits)
{
	uint64_t difference = hash_both(guard->target, (struct idem_bytes){0});

	for (size_t i = HASHES_AT; i < IDEM_TAG_LEN; i++)
		difference ^= (uint64_t)guard->io.seen.tag.b[i] << 8 * (i - HASHES_AT);
	return (difference & bits) == 0;
}

static bool
has_found_redirect(const struct idem_guard *guard)
{
	return !guard->detached && guard->target.len > 0 && !guard->io.applied &&
	       is_redirect(&guard->io.seen);
}

bool
idem_guard_is_redirected_here(const struct idem_guard *guard)
{
	return has_found_redirect(guard) &&
	       (names_target(guard, WHOLE_BITS) || names_target(guard, END_BITS));
}

bool
idem_guard_follow_redirect(struct idem_guard *guard)
{
	if (!has_found_redirect(guard) || guard->hops == HOPS_MAX)
		return false;
	/* A fingerprint can be the same for both targets. */
	if (guard->op.verdict == IDEM_REPLAY && !names_target(guard, WHOLE_BITS))
		return false;
	if (!advance(&guard->op.id) || !advance(&guard->former_id.id))
		return false;
	guard->seeks_redirect = !idem_guard_is_redirected_here(guard);
	guard->hops++;
	return true;
}
