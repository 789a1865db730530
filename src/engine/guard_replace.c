/* Lets a claim replace an existing record. */
#include "guard_replace.h"

#include <stdlib.h>
#include <string.h>

#include "guard_internal.h"

void
idem_guard_mark_interim(struct idem_guard *guard)
{
	guard->is_interim = true;
}

void
idem_guard_mark_correctable(struct idem_guard *guard)
{
	guard->is_correctable = guard->verdict != IDEM_REPLAY;
}

int
idem_guard_replace(struct idem_guard *guard, const struct idem_cell *cell)
{
	struct idem_replaced *replaced = malloc(sizeof *replaced + cell->payload.len);

	if (replaced == NULL)
		return IDEM_E_NOMEM;
	replaced->is_due = true;
	replaced->cell = *cell;
	if (cell->payload.len > 0)
		replaced->cell.payload.data =
			memcpy(replaced->payload, cell->payload.data, cell->payload.len);
	free(guard->replaced);
	guard->replaced = replaced;
	return IDEM_OK;
}
