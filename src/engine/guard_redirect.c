/* Marks the record of a redirect, and leads the request that follows it to a cell of its own. */
#include "guard_redirect.h"

#include "../base/sha256.h"
#include "../formats/target.h"
#include "guard_internal.h"
#include "guard_replace.h"

/* Browsers follow as many. */
#define HOPS_MAX 20

/* A redirect's tag ends with this, and with five bytes of its target's hash.  Stored cells depend on that. */
static const uint8_t redirect_mark[] = {'3', '0', '7'};

static void
mark(struct idem_tag *tag, uint64_t target)
{
	memcpy(tag->b + IDEM_MARK_AT, redirect_mark, sizeof redirect_mark);
	for (size_t i = IDEM_MARK_AT + sizeof redirect_mark; i < IDEM_TAG_LEN; i++, target >>= 8)
		tag->b[i] = (uint8_t)target;
}

static uint64_t
hash_own_target(const struct idem_guard *guard)
{
	return idem_target_hash(guard->target, (struct idem_bytes){0});
}

void
idem_guard_set_target(struct idem_guard *guard, struct idem_bytes target)
{
	guard->target = target;
}

bool
idem_guard_note_redirect(struct idem_guard *guard, struct idem_bytes location)
{
	guard->location = idem_target_hash(guard->target, location);
	guard->redirects = location.len == 0 || guard->location != hash_own_target(guard);
	if (location.len == 0) /* it leads nowhere */
		guard->location = 0;
	return guard->redirects;
}

void
idem_guard_redirect_mark(const struct idem_guard *guard, struct idem_tag *tag)
{
	mark(tag, guard->location);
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

bool
idem_guard_follow_redirect(struct idem_guard *guard)
{
	const struct idem_cell *seen = &guard->io.seen;
	struct idem_tag to_here;

	if (guard->detached || guard->target.len == 0 || guard->hops == HOPS_MAX || guard->io.applied ||
	    seen->state != IDEM_STORED ||
	    memcmp(seen->tag.b + IDEM_MARK_AT, redirect_mark, sizeof redirect_mark) != 0 ||
	    !advance(&guard->op.id) || !advance(&guard->former_id.id))
		return false;
	to_here = seen->tag;
	mark(&to_here, hash_own_target(guard));
	guard->seeks_redirect = memcmp(&to_here, &seen->tag, IDEM_TAG_LEN) != 0;
	guard->hops++;
	return true;
}
