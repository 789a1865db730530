/*
 * Repairs the list of unfinished cells (locks and doubts) with "findings": the missing or stale entries that
 * scans have found.  See unfinished.h.
 *
 * It is safe to drop a finding, because the next scan reads the same cells again.
 */
#include <errno.h>
#include <stdlib.h>

#include "unfinished.h"

/* Bounds the queue to 16 MB while the writer is blocked. */
#define QUEUED_MAX 4096
/*
 * A transaction stops repairing the list of unfinished cells after this many entries, because requests need
 * the writer thread too.
 */
#define PLACES_PER_COMMIT 2048
/* The disk space of one entry in the list of unfinished cells, assuming half-full pages. */
#define ENTRY_BYTES 56

int
idem_lmdb_findings_add(struct lmdb_env *env, const struct finding *finding, const struct place *places)
{
	struct finding *copy;

	if (env->finding_count >= QUEUED_MAX)
		return 0;
	copy = malloc(sizeof *copy + finding->count * sizeof *places);
	if (copy == NULL)
		return ENOMEM;
	*copy = *finding;
	memcpy(copy->places, places, finding->count * sizeof *places);
	(void)pthread_mutex_lock(&env->lock);
	STAILQ_INSERT_TAIL(&env->findings, copy, link);
	env->finding_count++;
	(void)pthread_mutex_unlock(&env->lock);
	return 0;
}

static struct finding *
take_finding(struct lmdb_env *env)
{
	struct finding *finding;

	(void)pthread_mutex_lock(&env->lock);
	finding = STAILQ_FIRST(&env->findings);
	if (finding != NULL) {
		STAILQ_REMOVE_HEAD(&env->findings, link);
		env->finding_count--;
	}
	(void)pthread_mutex_unlock(&env->lock);
	return finding;
}

void
idem_lmdb_findings_clear(struct lmdb_env *env)
{
	while (env->finding_count > 0)
		free(take_finding(env));
}

/* Checks the cell again before removing its entry, because it may have been claimed since the scan. */
static int
remove_if_stale(const struct lmdb_env *env, MDB_txn *txn, struct place place)
{
	MDB_val key = {.mv_size = sizeof place.b, .mv_data = place.b}, value;
	int rc = mdb_get(txn, env->cells, &key, &value);

	if (rc == MDB_NOTFOUND || (rc == 0 && cell_is_finished(&value)))
		return idem_lmdb_unfinished_remove(env, txn, &place);
	return rc;
}

static bool
is_useful(const struct lmdb_env *env, const struct finding *finding, const struct coverage *coverage)
{
	/*
	 * A scan's result is out of date if, since that scan, the files were reopened or a commit has not
	 * updated the list of unfinished cells.
	 */
	if (finding->generation != env->generation || finding->commit < coverage->since_commit)
		return false;
	if (finding->is_stale)
		return true;
	return !place_is_before(coverage->last, finding->after) &&
	       place_is_before(coverage->last, finding->last);
}

/*
 * Deducts the space for the new list entries from room->bytes.  Returns false if too little would be left:
 * half of the store's reserved space must remain for the responses of running requests.
 */
static bool
take_room(struct room *room, const struct finding *finding)
{
	uint64_t needed = finding->is_stale ? 0 : finding->count * ENTRY_BYTES;

	if (room->bytes < needed + room->for_new / 2)
		return false;
	room->bytes -= needed;
	return true;
}

static int
apply(const struct lmdb_env *env, MDB_txn *txn, const struct finding *finding, struct coverage *coverage)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < finding->count; i++)
		rc = finding->is_stale ? remove_if_stale(env, txn, finding->places[i])
		                       : idem_lmdb_unfinished_add(env, txn, &finding->places[i]);
	if (rc != 0 || finding->is_stale)
		return rc;
	coverage->last = finding->last;
	return idem_lmdb_coverage_put(env, txn, coverage);
}

int
idem_lmdb_findings_apply(struct lmdb_env *env, MDB_txn *txn, bool *ret_changed)
{
	struct coverage coverage;
	struct finding *finding;
	size_t places = 0;
	bool changed = false;
	int rc = idem_lmdb_coverage_get(env, txn, &coverage);

	while (rc == 0 && places < PLACES_PER_COMMIT && (finding = take_finding(env)) != NULL) {
		if (is_useful(env, finding, &coverage) && take_room(&env->room, finding)) {
			rc = apply(env, txn, finding, &coverage);
			places += finding->count;
			changed = true;
		}
		free(finding);
	}
	if (rc == 0)
		*ret_changed = changed;
	return rc;
}
