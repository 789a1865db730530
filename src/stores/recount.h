/*
 * Decides whether the keys in doubt must be counted again.  Not part of the library's interface.
 *
 * On Redis, a count costs two commands for each doubt.  So a count of many doubts is reused until the index
 * of doubts reports a change ("news"), but at most for two seconds per doubt.  A reused count misses only the
 * changes that are caused by time passing.
 */
#ifndef IDEM_STORES_RECOUNT_H
#define IDEM_STORES_RECOUNT_H

#include <idem/store.h>

/* Describes the last count of the keys in doubt.  If all members are zero, a new count is due. */
struct idem_recount {
	uint64_t began_ms, news, doubts;
	uint64_t limit_ms; /* the count may be reused for at most this long */
};

/*
 * Call idem_recount_begin() when a count of the keys in doubt begins, and idem_recount_add() for each cell
 * that the count finds.
 */
void idem_recount_begin(struct idem_recount *recount, struct idem_store *store);
void idem_recount_add(struct idem_recount *recount, const struct idem_cell *cell);

/* Tells whether the keys in doubt must be counted again.  Call it only if their last count was exact. */
bool idem_recount_is_due(const struct idem_recount *recount, struct idem_store *store);

/*
 * Call this when you skip counting the keys in doubt.  It asks the server whether the doubts have changed,
 * and a later idem_recount_is_due() uses the answer.
 */
void idem_recount_skip(struct idem_store *store);

#endif
