/* Reads and writes the two records that describe the whole store: struct meta and struct coverage. */
#include <string.h>

#include "unfinished.h"

static MDB_val
meta_key(void)
{
	static char name[] = "idem";

	return (MDB_val){.mv_size = sizeof name - 1, .mv_data = name};
}

int
idem_lmdb_meta_get(const struct lmdb_env *env, MDB_txn *txn, struct meta *ret_meta)
{
	static const uint8_t unknown[sizeof env->uuid];
	MDB_val key = meta_key(), value;
	int rc = mdb_get(txn, env->main, &key, &value);

	if (rc != 0)
		return rc;
	if (value.mv_size < offsetof(struct meta, pins))
		return MDB_INCOMPATIBLE;
	memset(ret_meta, 0, sizeof *ret_meta);
	memcpy(ret_meta, value.mv_data, value.mv_size < sizeof *ret_meta ? value.mv_size : sizeof *ret_meta);
	if (memcmp(ret_meta->magic, IDEM_LMDB_MAGIC, sizeof ret_meta->magic) != 0)
		return MDB_INCOMPATIBLE;
	if (ret_meta->version != IDEM_LMDB_VERSION || value.mv_size != sizeof *ret_meta)
		return MDB_VERSION_MISMATCH;
	/* A different uuid means that the open file was overwritten with another store's file. */
	if (memcmp(env->uuid, unknown, sizeof unknown) != 0 &&
	    memcmp(env->uuid, ret_meta->uuid, sizeof env->uuid) != 0)
		return MDB_INVALID;
	return 0;
}

int
idem_lmdb_meta_put(const struct lmdb_env *env, MDB_txn *txn, const struct meta *meta)
{
	struct meta copy = *meta;
	MDB_val key = meta_key(), value = {.mv_size = sizeof copy, .mv_data = &copy};
	struct coverage coverage;
	int rc = idem_lmdb_coverage_get(env, txn, &coverage);

	if (rc != 0)
		return rc;
	coverage.commit = meta->commit;
	rc = idem_lmdb_coverage_put(env, txn, &coverage);
	return rc == 0 ? mdb_put(txn, env->main, &key, &value, 0) : rc;
}

static MDB_val
coverage_key(void)
{
	static char name[] = "coverage";

	return (MDB_val){.mv_size = sizeof name - 1, .mv_data = name};
}

int
idem_lmdb_coverage_get(const struct lmdb_env *env, MDB_txn *txn, struct coverage *ret_coverage)
{
	MDB_val key = coverage_key(), value;
	struct coverage coverage = {0};
	struct meta meta;
	int rc = idem_lmdb_meta_get(env, txn, &meta);

	if (rc == MDB_NOTFOUND) { /* the store is being created */
		*ret_coverage = (struct coverage){.last = place_at_end()};
		return 0;
	}
	if (rc != 0)
		return rc;
	rc = mdb_get(txn, env->main, &key, &value);
	if (rc != 0 && rc != MDB_NOTFOUND)
		return rc;
	if (rc == 0 && value.mv_size == sizeof coverage)
		memcpy(&coverage, value.mv_data, sizeof coverage);
	if (coverage.commit != meta.commit)
		coverage = (struct coverage){.commit = meta.commit, .since_commit = meta.commit};
	*ret_coverage = coverage;
	return 0;
}

int
idem_lmdb_coverage_put(const struct lmdb_env *env, MDB_txn *txn, const struct coverage *coverage)
{
	struct coverage copy = *coverage;
	MDB_val key = coverage_key(), value = {.mv_size = sizeof copy, .mv_data = &copy};

	return mdb_put(txn, env->main, &key, &value, 0);
}
