/* Recognises a cell by a fingerprint of version 0.1, without ever writing that fingerprint. */
#include <string.h>

#include "guard_internal.h"

void
idem_guard_set_former(struct idem_guard *guard, const struct idem_former_fingerprints *former)
{
	if (former->count > 0)
		guard->former = *former;
}

static bool
equal(const struct idem_fingerprint *a, const struct idem_fingerprint *b)
{
	return memcmp(a->b, b->b, sizeof a->b) == 0;
}

bool
idem_guard_is_this_request(const struct idem_guard *guard, const struct idem_cell *cell)
{
	const struct idem_former_fingerprints *former = &guard->former;

	/* Version 0.1 wrote no correctable refusals, and a former fingerprint may not show a correction. */
	for (size_t i = 0; i < former->count && i < sizeof former->each / sizeof former->each[0]; i++)
		if (equal(&cell->fingerprint, &former->each[i]) && !idem_cell_is_correctable(cell))
			return true;
	if (guard->has_twin && equal(&cell->fingerprint, &guard->twin) && !idem_cell_is_correctable(cell))
		return true;
	return equal(&cell->fingerprint, &guard->op.fingerprint);
}

/*
 * A store shows a response only to an io with the cell's fingerprint.  This io removes the cell if there is
 * none, so it changes nothing, however late or often it arrives.
 */
static void
prepare_read(struct idem_io *io)
{
	io->expect = (struct idem_tag){0};
	io->write = (struct idem_cell){.state = IDEM_ABSENT, .fingerprint = io->seen.fingerprint};
	io->status = IDEM_PENDING;
}

bool
idem_guard_match_former(struct idem_guard *guard)
{
	struct idem_io *io = &guard->io;

	if (io->applied && io->write.state == IDEM_ABSENT) {
		/* The read found no cell. */
		io->applied = false;
		io->seen.state = IDEM_ABSENT;
	}
	if (io->applied || io->seen.state == IDEM_ABSENT || !idem_guard_is_this_request(guard, &io->seen))
		return false;
	if (io->seen.state == IDEM_STORED && !equal(&io->seen.fingerprint, &io->write.fingerprint)) {
		prepare_read(io);
		return true;
	}
	guard->met_twin = guard->has_twin && equal(&io->seen.fingerprint, &guard->twin);
	io->seen.fingerprint = guard->op.fingerprint;
	return false;
}
