/*
 * The list of unfinished cells holds the places (see layout.h) of all locks and doubts, so that a scan finds
 * them quickly.
 *
 * The list is part of data.mdb and changes in the same transaction as the cells, so it is as durable as they
 * are.  It is in the main table, whose last page every commit writes anyway.
 *
 * The list's coverage is the range of places in which it is known to be complete.  Idem 0.4.0 and older write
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

/* On disk. */
struct coverage {
	uint64_t commit;       /* the commit that wrote this record */
	uint64_t since_commit; /* all later commits have maintained the list */
	struct place last;     /* all unfinished cells up to here are listed */
};

_Static_assert(sizeof(struct coverage) == 32, "the coverage has no holes");

/* What one page of a scan has learned about the list. */
struct finding {
	STAILQ_ENTRY(finding) link;
	uint64_t generation, commit; /* env->generation and the last commit when the page was read */
	struct place after, last;    /* the range that it read */
	bool is_stale;               /* the places should leave the list; otherwise they should enter it */
	size_t count;
	struct place places[];
};

/* Is greater than the place of any cell. */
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

/* Looks at the bytes of a cell without checking their sum. */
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
/* Returns MDB_NOTFOUND if the place is not listed. */
int idem_lmdb_unfinished_find(const struct lmdb_env *env, MDB_txn *txn,
                              const struct place *place) IDEM_MUST_CHECK;
/* Finds the first listed place after this one, or returns MDB_NOTFOUND. */
int idem_lmdb_unfinished_next(const struct lmdb_env *env, MDB_txn *txn, const struct place *after,
                              struct place *ret_place) IDEM_MUST_CHECK;
/* Removes up to max places whose time is over. */
int idem_lmdb_unfinished_sweep(const struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms,
                               unsigned max) IDEM_MUST_CHECK;

/* meta.c */

/*
 * Reads the coverage as the last commit left it.  In a write transaction, call it before
 * idem_lmdb_meta_put().
 */
int idem_lmdb_coverage_get(const struct lmdb_env *env, MDB_txn *txn,
                           struct coverage *ret_coverage) IDEM_MUST_CHECK;
int idem_lmdb_coverage_put(const struct lmdb_env *env, MDB_txn *txn,
                           const struct coverage *coverage) IDEM_MUST_CHECK;

/* findings.c */

/* Queues a copy of the finding, with these places, for the writer.  Any thread. */
int idem_lmdb_findings_add(struct lmdb_env *env, const struct finding *finding,
                           const struct place *places) IDEM_MUST_CHECK;
/* Applies some queued findings in the writer's transaction. */
int idem_lmdb_findings_apply(struct lmdb_env *env, MDB_txn *txn, bool *ret_changed) IDEM_MUST_CHECK;
void idem_lmdb_findings_clear(struct lmdb_env *env);

#endif
