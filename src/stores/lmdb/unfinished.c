/* Reads and writes the list of unfinished cells: see unfinished.h. */
#include "unfinished.h"

/*
 * An entry in the list of unfinished cells.  It is stored as a key of LMDB's main table.  The leading zero
 * sorts all entries before the table's other keys.  So the newest entries lie next to struct meta and struct
 * coverage, which each commit writes anyway.  The zero also keeps LMDB's tools from reading the key as a
 * table's name.
 */
struct entry {
	uint8_t zero;
	struct place place;
};

static MDB_val
entry_key(struct entry *entry)
{
	return (MDB_val){.mv_size = sizeof *entry, .mv_data = entry};
}

int
idem_lmdb_unfinished_add(const struct lmdb_env *env, MDB_txn *txn, const struct place *place)
{
	struct entry entry = {.place = *place};
	MDB_val key = entry_key(&entry), empty = {.mv_data = &entry};
	int rc = mdb_put(txn, env->main, &key, &empty, MDB_NOOVERWRITE);

	return rc == MDB_KEYEXIST ? 0 : rc;
}

int
idem_lmdb_unfinished_remove(const struct lmdb_env *env, MDB_txn *txn, const struct place *place)
{
	struct entry entry = {.place = *place};
	MDB_val key = entry_key(&entry);
	int rc = mdb_del(txn, env->main, &key, NULL);

	return rc == MDB_NOTFOUND ? 0 : rc;
}

int
idem_lmdb_unfinished_find(const struct lmdb_env *env, MDB_txn *txn, const struct place *place)
{
	struct entry entry = {.place = *place};
	MDB_val key = entry_key(&entry), value;

	return mdb_get(txn, env->main, &key, &value);
}

int
idem_lmdb_unfinished_next(const struct lmdb_env *env, MDB_txn *txn, const struct place *after,
                          struct place *ret_place)
{
	struct entry entry = {.place = *after};
	MDB_val key = entry_key(&entry), value;
	MDB_cursor *at;
	int rc = mdb_cursor_open(txn, env->main, &at);

	if (rc != 0)
		return rc;
	rc = mdb_cursor_get(at, &key, &value, MDB_SET_RANGE);
	if (rc == 0 && key.mv_size == sizeof entry && memcmp(key.mv_data, &entry, sizeof entry) == 0)
		rc = mdb_cursor_get(at, &key, &value, MDB_NEXT);
	mdb_cursor_close(at);
	if (rc != 0)
		return rc;
	if (key.mv_size != sizeof entry) /* past the last entry: the tables' names come next */
		return MDB_NOTFOUND;
	memcpy(&entry, key.mv_data, sizeof entry);
	if (!place_is_before(*after, entry.place)) /* keys out of order would make a scan endless */
		return MDB_CORRUPTED;
	*ret_place = entry.place;
	return 0;
}

/*
 * Sweeps the list of unfinished cells.  Sweeping the cells is not enough, because an older store
 * may list cells that are gone.
 */
int
idem_lmdb_unfinished_sweep(const struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms, unsigned max)
{
	struct place place = {{0}};
	int rc = 0;

	for (unsigned i = 0; rc == 0 && i < max; i++) {
		rc = idem_lmdb_unfinished_next(env, txn, &place, &place);
		if (rc != 0 || idem_lmdb_due(&place) > now_ms)
			break;
		rc = idem_lmdb_unfinished_remove(env, txn, &place);
	}
	return rc == MDB_NOTFOUND ? 0 : rc;
}
