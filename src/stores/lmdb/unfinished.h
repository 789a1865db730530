/*
 * The list of unfinished cells holds the LMDB keys ("places", see layout.h) of all locks and doubts, so that
 * a scan finds them quickly.
 *
 * The list is part of data.mdb and changes in the same transaction as the cells, so it is as durable as they
 * are.  It is cheap to update, because it is in the main table, whose last page every commit writes anyway.
 *
 * The list's coverage is the range of places in which it is known to be complete.  Idem 0.4.0 and older wrote
 * cells without updating the list or its coverage, so after any commit of theirs the list covers nothing.
 * Outside the coverage, a scan reads the cells themselves.  It passes its findings to the writer thread,
 * which adds them to the list and extends the coverage.
 *
 * The list may hold places whose cells are finished or gone.  All functions return LMDB's errors.
 */
#ifndef IDEM_LMDB_UNFINISHED_H
#define IDEM_LMDB_UNFINISHED_H

#include <string.h>

#include "layout.h"

/* Says how far the list of unfinished cells is known to be complete.  It is stored on disk. */
struct coverage {
	uint64_t commit;       /* the commit that wrote this record */
	uint64_t since_commit; /* all commits after this one have updated the list of unfinished cells */
	struct place last;     /* the list has all locks and doubts up to this key */
};

_Static_assert(sizeof(struct coverage) == 32, "the coverage has no holes");

/* What one page of a scan has learned about the list of unfinished cells. */
struct finding {
	STAILQ_ENTRY(finding) link;
	uint64_t generation, commit; /* env->generation and the last commit when the page was read */
	struct place after, last;    /* the range of keys that the scan has read */
	/* true: remove places[] from the list of unfinished cells; false: add them */
	bool is_stale;
	size_t count;
	struct place places[];
};

/* Returns an LMDB key that is greater than that of any cell. */
static inline struct place
place_at_end(void)
{
	struct place place;

	memset(place.b, 0xff, sizeof place.b);
	return place;
}

static inline bool
place_is_before(struct place one, struct place other)
{
	return memcmp(one.b, other.b, sizeof one.b) < 0;
}

/* Tells whether a cell's state is IDEM_STORED, without verifying its checksum. */
static inline bool
cell_is_finished(const MDB_val *value)
{
	struct kept kept;

	if (value->mv_size != sizeof kept)
		return false;
	memcpy(&kept.state, (const char *)value->mv_data + offsetof(struct kept, state), sizeof kept.state);
	return kept.state == IDEM_STORED;
}

/* unfinished.c */

int idem_lmdb_unfinished_add(const struct lmdb_env *env, MDB_txn *txn,
                             const struct place *place) IDEM_MUST_CHECK;
int idem_lmdb_unfinished_remove(const struct lmdb_env *env, MDB_txn *txn,
                                const struct place *place) IDEM_MUST_CHECK;
/* Returns MDB_NOTFOUND if *place is not in the list of unfinished cells. */
int idem_lmdb_unfinished_find(const struct lmdb_env *env, MDB_txn *txn,
                              const struct place *place) IDEM_MUST_CHECK;
/* Finds the first entry after *after in the list of unfinished cells, or returns MDB_NOTFOUND. */
int idem_lmdb_unfinished_next(const struct lmdb_env *env, MDB_txn *txn, const struct place *after,
                              struct place *ret_place) IDEM_MUST_CHECK;
/* Removes up to max expired entries from the list of unfinished cells. */
int idem_lmdb_unfinished_sweep(const struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms,
                               unsigned max) IDEM_MUST_CHECK;

/* meta.c */

/*
 * Reads the struct coverage as the last commit left it.  In a write transaction, call it before
 * idem_lmdb_meta_put().
 */
int idem_lmdb_coverage_get(const struct lmdb_env *env, MDB_txn *txn,
                           struct coverage *ret_coverage) IDEM_MUST_CHECK;
int idem_lmdb_coverage_put(const struct lmdb_env *env, MDB_txn *txn,
                           const struct coverage *coverage) IDEM_MUST_CHECK;

/* findings.c */

/*
 * Queues a copy of *finding and of places[] for the writer thread, unless the queue is full.  Any thread may
 * call it.
 */
int idem_lmdb_findings_add(struct lmdb_env *env, const struct finding *finding,
                           const struct place *places) IDEM_MUST_CHECK;
/* Applies some queued repairs to the list of unfinished cells, in the writer's transaction. */
int idem_lmdb_findings_apply(struct lmdb_env *env, MDB_txn *txn, bool *ret_changed) IDEM_MUST_CHECK;
void idem_lmdb_findings_clear(struct lmdb_env *env);

#endif
