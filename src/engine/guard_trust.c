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

/* The next id is nobody's, as ids are digests. */
static bool
step_aside(struct idem_guard *guard)
{
	guard->op.id.b[IDEM_ID_LEN - 1]++;
	guard->io.id = guard->op.id;
	guard->io.status = IDEM_PENDING;
	return true;
}

/* A verified caller does not step aside: its retry would execute, once the other had released the key. */
static bool
replace(struct idem_guard *guard)
{
	guard->io.expect = guard->io.seen.tag;
	guard->io.status = IDEM_PENDING;
	return true;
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
	guard->met_other_trust = true;
	if (own && guard->trust != IDEM_TRUST_VERIFIED)
		return step_aside(guard);
	if (own && idem_tag_is_zero(&io->expect))
		return replace(guard);
	memset(&io->seen, 0, sizeof io->seen);
	return false;
}
