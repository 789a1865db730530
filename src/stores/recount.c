/* Decides whether the keys in doubt must be counted again: see recount.h. */
#include "recount.h"

#include "../engine/doubt.h"
#include "../engine/guard_submit.h"
#include "server/store.h"

/*
 * If fewer keys than this are in doubt, they are always counted again.  Counting so few costs no more than
 * asking the server whether they have changed.
 */
#define DOUBTS_MIN 8
#define PER_DOUBT_MS 2000
#define LIMIT_MS 1800000 /* count again after half an hour at the latest */

void
idem_recount_begin(struct idem_recount *recount, struct idem_store *store)
{
	const struct server_store *core = idem_store_find_server(store);

	*recount = (struct idem_recount){0};
	if (core == NULL || !core->protocol->counts_news)
		return;
	recount->began_ms = idem_server_store_read_clock_ms(core);
	recount->news = core->index.news;
	recount->limit_ms = LIMIT_MS;
}

void
idem_recount_add(struct idem_recount *recount, const struct idem_cell *cell)
{
	uint64_t limit_ms;

	if (cell->state == IDEM_STORED || idem_cell_is_fleeting(cell))
		return;
	if (idem_cell_is_in_doubt(cell)) {
		recount->doubts++;
		/*
		 * If no retry comes, the cause of this doubt may change to IDEM_CAUSE_ABANDONED.  Count again
		 * soon enough to see that before the key expires.
		 */
		limit_ms = cell->retain_ms / 4;
	} else {
		/* count again when the lease ends: its owner may be dead */
		limit_ms = cell->lease_ms - cell->age_ms;
	}
	if (limit_ms < recount->limit_ms)
		recount->limit_ms = limit_ms;
}

bool
idem_recount_is_due(const struct idem_recount *recount, struct idem_store *store)
{
	const struct server_store *core;
	uint64_t age_ms;

	if (recount->limit_ms == 0 || recount->doubts < DOUBTS_MIN)
		return true;
	core = idem_store_find_server(store);
	if (core->index.has_news || core->index.news != recount->news ||
	    idem_doubt_index_advice(store) != NULL)
		return true;
	age_ms = idem_server_store_read_clock_ms(core) - recount->began_ms;
	return age_ms >= recount->limit_ms || age_ms >= recount->doubts * PER_DOUBT_MS;
}

void
idem_recount_skip(struct idem_store *store)
{
	struct server_store *core = idem_store_find_server(store);

	idem_server_store_arm(core, &core->index.timer, 0);
}
