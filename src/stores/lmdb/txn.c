/*
 * A write transaction, begun and ended.
 *
 * LMDB's own lock is a robust mutex that is waited for without an end, and so may be waited for in vain, as
 * shared_lock.c tells.  Whoever has the turn meets nobody at it.
 */
#include <errno.h>

#include "../shared_lock.h"
#include "layout.h"

/* One remap is enough, unless another process outgrows the new map at once. */
#define REMAPS_MAX 3

/* What it protects is LMDB's, which looks after its own dead: there is nothing to repair. */
static int
take_turn(struct lmdb_env *env)
{
	bool died;
	int rc = idem_shared_lock(&env->run->turn, &died);

	if (rc == IDEM_OK && died)
		rc = idem_shared_lock_repaired(&env->run->turn);
	return rc == IDEM_OK ? 0 : ENOTRECOVERABLE;
}

static void
end_turn(struct lmdb_env *env)
{
	idem_shared_unlock(&env->run->turn);
}

/* Another process made the map larger.  The writer alone closes it: it is still there afterwards. */
static int
remap(struct lmdb_env *env)
{
	int rc;

	(void)pthread_rwlock_unlock(&env->gate);
	rc = idem_lmdb_env_remap(env, 0);
	(void)pthread_rwlock_rdlock(&env->gate);
	return rc;
}

/*
 * A commit syncs its data pages, but not its meta page (MDB_NOMETASYNC), so it holds the turn for one flush.
 * The next flush makes it durable, and answers wait for that.  While commit N writes, the disk has the meta
 * page of N - 2 or a later one.  LMDB overwrites no page of these: mdb_page_alloc() reuses only pages that
 * N - 2 or an earlier commit has freed.
 *
 * A failed fsync may have dropped a meta page for good.  So the next commit is strict: it syncs its own meta
 * page, which replaces all earlier ones.  This is decided in our turn, when earlier failures are known.
 */
static int
choose_strictness(struct lmdb_env *env)
{
	bool strict = env->sync == IDEM_LMDB_SYNC_PROCESS || atomic_load(&env->run->suspect) != 0;

	if (strict == env->strict)
		return 0;
	env->strict = strict;
	return mdb_env_set_flags(env->mdb, MDB_NOMETASYNC, !strict);
}

/*
 * After a failed fsync the kernel may restore a meta page's old contents.  LMDB would then build on the
 * commit before the last durable one.  It chooses the right page once all processes have reopened the files.
 * A backup that is copied over the file lacks commits too, and reopening gives it an index of its own.
 */
static int
check_meta_page(const struct lmdb_env *env, MDB_txn *txn)
{
	MDB_envinfo info;

	/* The id of txn comes from lock.mdb, and is normally one above that of the newest page. */
	if (mdb_env_info(env->mdb, &info) == 0 && info.me_last_txnid + 1 >= mdb_txn_id(txn))
		return 0;
	atomic_store(&env->run->index_session, 0); /* makes them all reopen */
	return MDB_PANIC;
}

static int
begin(struct lmdb_env *env, MDB_txn **ret_txn)
{
	int rc = mdb_txn_begin(env->mdb, NULL, 0, ret_txn);

	if (rc == 0 && idem_lmdb_index_is_short(env)) {
		mdb_txn_abort(*ret_txn);
		rc = MDB_MAP_RESIZED;
	}
	if (rc != 0)
		return rc;
	rc = check_meta_page(env, *ret_txn);
	if (rc == 0)
		rc = choose_strictness(env);
	if (rc != 0)
		mdb_txn_abort(*ret_txn);
	return rc;
}

static int
begin_in_turn(struct lmdb_env *env, MDB_txn **ret_txn)
{
	int rc = take_turn(env);

	if (rc != 0)
		return rc;
	/* It may have failed since the batch began: what LMDB has of it then must not be touched. */
	if (atomic_load(&env->status) != IDEM_OK || !idem_lmdb_index_is_sound(env))
		rc = MDB_PANIC;
	else
		rc = begin(env, ret_txn);
	if (rc != 0)
		end_turn(env);
	return rc;
}

/*
 * Remapping waits for this process's readers, and one of them may be checking the whole store.  So it is done
 * without the turn, which the writers of all other processes need.
 */
int
idem_lmdb_txn_begin(struct lmdb_env *env, MDB_txn **ret_txn)
{
	int rc = begin_in_turn(env, ret_txn);

	for (int remaps = 0; rc == MDB_MAP_RESIZED && remaps < REMAPS_MAX; remaps++) {
		rc = remap(env);
		if (rc == 0)
			rc = begin_in_turn(env, ret_txn);
	}
	return rc;
}

/* Is what a failed commit leaves unknown?  If it failed at its last step, LMDB begins nothing any more. */
static enum fate
fate_of(const struct lmdb_env *env, int rc)
{
	MDB_txn *probe;

	if (rc == 0)
		return FATE_COMMITTED;
	if (mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, &probe) != 0)
		return FATE_UNKNOWN;
	mdb_txn_abort(probe);
	return FATE_UNDONE;
}

int
idem_lmdb_txn_commit(struct lmdb_env *env, MDB_txn *txn, uint64_t commit, enum fate *ret_fate)
{
	int rc;

	env->run->index_next = commit;
	rc = mdb_txn_commit(txn);
	/* In our turn still: whoever comes next decides by it. */
	if (rc == 0 && env->strict)
		atomic_store(&env->run->suspect, 0);
	else if (rc != 0 && rc != MDB_MAP_FULL) /* that was found before anything was written */
		atomic_store(&env->run->suspect, 1);
	*ret_fate = fate_of(env, rc);
	/* Before anything leaves the index: it would not do for the commit before this one any more. */
	if (rc == 0)
		idem_lmdb_index_committed(env->run, commit);
	idem_lmdb_index_settle(env, *ret_fate);
	end_turn(env);
	return rc;
}

void
idem_lmdb_txn_abort(struct lmdb_env *env, MDB_txn *txn)
{
	mdb_txn_abort(txn);
	idem_lmdb_index_settle(env, FATE_UNDONE);
	end_turn(env);
}
