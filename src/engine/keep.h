/*
 * How long a key is kept while nobody knows its outcome.  Not part of the library's interface.
 *
 * The ttl says how long a response is replayed.  A doubt waits for a person, and is rare, so it is kept
 * longer.  Whoever sets a ttl below a day wants keys to be forgotten soon, and doubts obey that too.
 */
#ifndef IDEM_ENGINE_KEEP_H
#define IDEM_ENGINE_KEEP_H

#include <idem/store.h>

#define IDEM_KEEP_FROM_MS ((uint64_t)24 * 3600 * 1000)
#define IDEM_KEEP_MS (7 * IDEM_KEEP_FROM_MS)

static inline uint64_t
idem_keep_doubt_ms(uint64_t ttl_ms)
{
	return ttl_ms >= IDEM_KEEP_FROM_MS && ttl_ms < IDEM_KEEP_MS ? IDEM_KEEP_MS : ttl_ms;
}

/*
 * Returns how long a store keeps a cell.  It keeps a lock as long as a doubt, so the key of a dead process
 * survives even while no process runs that could prolong it (admin/prolong.h).  PostgreSQL has the same rule
 * in cell_keep_ms() of its schema.
 */
static inline uint64_t
idem_keep_cell_ms(const struct idem_cell *cell)
{
	if (cell->state != IDEM_LOCKED || cell->retain_ms <= cell->lease_ms)
		return cell->retain_ms;
	return cell->lease_ms + idem_keep_doubt_ms(cell->retain_ms - cell->lease_ms);
}

#endif
