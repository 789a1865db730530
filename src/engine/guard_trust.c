/*
 * Keeps a verified and an unverified caller apart, when their scopes and keys are equal.
 *
 * Both must keep their ids, so the cell says who wrote it.  The mark is in the tag, which every answer of a
 * store shows and a service's finish() keeps.  A random tag has a given mark once in 2^32.
 */
#include <string.h>

#include "guard_internal.h"

/* Stored cells depend on these. */
static const uint8_t verified_mark[IDEM_TAG_TRUST_LEN] = {'v', 'e', 'r', 0};
static const uint8_t yielding_mark[IDEM_TAG_TRUST_LEN] = {'u', 'n', 'v', 0};

void
idem_guard_set_trust(struct idem_guard *guard, enum idem_trust own, enum idem_trust former)
{
	guard->trust = own;
	guard->former_id.trust = former;
}

bool
idem_guard_met_other_trust(const struct idem_guard *guard)
{
	return guard->met_other_trust;
}

void
idem_guard_trust_mark(const struct idem_guard *guard, struct idem_tag *tag)
{
	if (guard->trust == IDEM_TRUST_VERIFIED)
		memcpy(tag->b, verified_mark, IDEM_TAG_TRUST_LEN);
	else if (guard->trust == IDEM_TRUST_YIELDING)
		memcpy(tag->b, yielding_mark, IDEM_TAG_TRUST_LEN);
}

static bool
is_foreign(enum idem_trust trust, const struct idem_cell *cell)
{
	const uint8_t *other = trust == IDEM_TRUST_VERIFIED ? yielding_mark : verified_mark;

	return trust != IDEM_TRUST_ANY && memcmp(cell->tag.b, other, IDEM_TAG_TRUST_LEN) == 0;
}

/* Makes it look like another request's lock, which idem_step() neither shows nor replaces. */
static void
refuse(struct idem_guard *guard)
{
	struct idem_cell *seen = &guard->io.seen;

	*seen = (struct idem_cell){.tag = seen->tag, .state = IDEM_LOCKED, .lease_ms = UINT64_MAX};
	for (size_t i = 0; i < IDEM_FINGERPRINT_LEN; i++)
		seen->fingerprint.b[i] = (uint8_t)~guard->op.fingerprint.b[i];
}

static void
replace(struct idem_guard *guard)
{
	struct idem_io *io = &guard->io;

	if (!idem_cell_is_correctable(&io->seen))
		guard->replaced = io->seen;
	io->expect = io->seen.tag;
	io->status = IDEM_PENDING;
}

/* The very same request may be the caller's own, sent another way: it must not be executed again. */
static bool
may_replace(const struct idem_guard *guard, const struct idem_cell *cell)
{
	return guard->trust == IDEM_TRUST_VERIFIED &&
	       (idem_cell_is_correctable(cell) ||
	        memcmp(cell->fingerprint.b, guard->op.fingerprint.b, IDEM_FINGERPRINT_LEN) != 0);
}

bool
idem_guard_trust_step(struct idem_guard *guard)
{
	const struct idem_former_id *former = &guard->former_id;
	struct idem_io *io = &guard->io;
	bool own = former->stage == IDEM_FORMER_SWAP || former->stage == IDEM_FORMER_OWN;

	if (io->applied || io->seen.state == IDEM_ABSENT ||
	    !is_foreign(own ? guard->trust : former->trust, &io->seen) ||
	    (former->is_own && !is_foreign(former->trust, &io->seen)))
		return false;
	guard->met_other_trust |= own;
	if (own && !may_replace(guard, &io->seen)) {
		refuse(guard);
	} else if (own && idem_tag_is_zero(&io->expect)) {
		replace(guard);
		return true;
	} else {
		memset(&io->seen, 0, sizeof io->seen);
	}
	return false;
}

void
idem_guard_trust_release(struct idem_guard *guard)
{
	struct idem_cell *write = &guard->io.write;

	if (guard->op.verb != IDEM_RELEASE || write->state != IDEM_ABSENT ||
	    guard->replaced.state == IDEM_ABSENT)
		return;
	write->state = IDEM_DOUBT;
	write->attempt = guard->replaced.attempt;
	write->fingerprint = guard->replaced.fingerprint;
	memcpy(write->tag.b, yielding_mark, IDEM_TAG_TRUST_LEN);
}
