/*
 * Recognizes a retry whose JSON is spelled differently, by the digest in the cell's label (value.h).
 *
 * Such a retry goes on with the cell's fingerprint, as if it had repeated the first request's bytes.  So it
 * checks and renews the first request's pin, and an attempt that it makes leaves the fingerprint unchanged.
 * Each answer of the store decides this anew.  If the cell is gone, or is a refusal that may be corrected,
 * the request has its own fingerprint again.
 */
#include "../base/bytes.h"
#include "guard_commit.h"
#include "guard_internal.h"
#include "value.h"

static bool
equal(const struct idem_fingerprint *a, const struct idem_fingerprint *b)
{
	return memcmp(a->b, b->b, sizeof a->b) == 0;
}

static struct idem_bytes
find_value(struct idem_bytes payload)
{
	struct idem_bytes label;

	return idem_label_decode(payload, &label) == IDEM_OK ? idem_label_find_value(label)
	                                                     : (struct idem_bytes){0};
}

/* Returns false if memory runs out. */
static bool
take_fingerprint(struct idem_guard *guard, const struct idem_fingerprint *fingerprint)
{
	if (equal(&guard->op.fingerprint, fingerprint))
		return true;
	guard->op.fingerprint = *fingerprint;
	return idem_guard_rename_pin(guard) && idem_guard_note_pin(guard);
}

/* An earlier try has written this cell, and the store's answer was lost. */
static bool
is_own_write(const struct idem_guard *guard, const struct idem_cell *cell)
{
	return cell->state != IDEM_ABSENT && idem_tag_same_owner(&cell->tag, &guard->op.fresh);
}

bool
idem_guard_forget_spelling(struct idem_guard *guard)
{
	return guard->detached || take_fingerprint(guard, &guard->own_fingerprint);
}

bool
idem_guard_is_respelled(const struct idem_guard *guard)
{
	return !equal(&guard->op.fingerprint, &guard->own_fingerprint);
}

/*
 * The first spelling was not refused, so it must not get this record.  Nor may the refused spelling, which
 * has no pin to keep other tenants out.  A transaction keeps the fingerprint, or it could not read its
 * commit.
 */
void
idem_guard_disown_refusal(struct idem_guard *guard)
{
	struct idem_cell *record = &guard->io.write;

	if (!idem_cell_is_correctable(record) || equal(&record->fingerprint, &guard->own_fingerprint) ||
	    idem_guard_expects_commit(guard))
		return;
	for (size_t i = 0; i < sizeof record->fingerprint.b; i++)
		record->fingerprint.b[i] = (uint8_t)~guard->op.fingerprint.b[i];
}

int
idem_guard_match_value(struct idem_guard *guard)
{
	const struct idem_cell *seen = &guard->io.seen;
	bool was_equal = equal(&seen->fingerprint, &guard->op.fingerprint);

	/* Without its host, the guard executes nothing, and the text that names its pin may be freed. */
	if (guard->detached || guard->io.applied || is_own_write(guard, seen))
		return IDEM_OK;
	if (!idem_guard_forget_spelling(guard))
		return IDEM_E_NOMEM;
	if (seen->state == IDEM_ABSENT || idem_cell_is_correctable(seen) ||
	    idem_guard_is_this_request(guard, seen) || find_value(guard->op.label).len == 0)
		return IDEM_OK;
	if (!equal(&seen->fingerprint, &guard->io.write.fingerprint)) {
		idem_guard_prepare_payload_read(guard);
		return IDEM_PENDING;
	}
	if (!was_equal && !idem_bytes_equal(find_value(seen->payload), find_value(guard->op.label)))
		return IDEM_OK;
	return take_fingerprint(guard, &seen->fingerprint) ? IDEM_OK : IDEM_E_NOMEM;
}
