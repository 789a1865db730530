/* Reads committed cells without the writer. */
#include "layout.h"

static int
try_to_begin(const struct lmdb_env *env, MDB_txn **reader)
{
	return *reader != NULL ? mdb_txn_renew(*reader) : mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, reader);
}

/* Renews *reader, or creates it if it is NULL. */
static int
begin_reader(const struct lmdb_env *env, MDB_txn **reader)
{
	int dead, rc = try_to_begin(env, reader);

	if (rc == MDB_READERS_FULL && mdb_reader_check(env->mdb, &dead) == 0)
		rc = try_to_begin(env, reader);
	return rc;
}

int
idem_lmdb_read_begin(struct lmdb_store *store, MDB_txn **ret_txn)
{
	int rc = begin_reader(store->env, &store->reader);

	*ret_txn = store->reader;
	return rc;
}

void
idem_lmdb_read_end(struct lmdb_store *store)
{
	mdb_txn_reset(store->reader);
}

/*
 * Calls view() in a read transaction, and returns its result or an error.  The caller holds env->gate.
 * Sets *ret_resized if the transaction could not begin because another process has enlarged the map.
 */
static int
read_in_gate(struct lmdb_store *store, MDB_txn **reader,
             int (*view)(struct lmdb_store *store, MDB_txn *txn, void *data), void *data, bool *ret_resized)
{
	int rc = idem_lmdb_env_health(store->env);

	*ret_resized = false;
	if (rc != IDEM_OK) {
		idem_lmdb_env_fail(store->env, rc); /* the writer will open it again */
		return rc;
	}
	rc = begin_reader(store->env, reader);
	if (rc == MDB_BAD_RSLOT) /* lock.mdb was overwritten, and our reader slot is lost */
		idem_lmdb_env_fail(store->env, IDEM_E_UNAVAILABLE);
	if (rc != 0) {
		*ret_resized = rc == MDB_MAP_RESIZED;
		return rc == MDB_PANIC ? IDEM_LMDB_ASK_WRITER : idem_lmdb_status(rc);
	}
	rc = view(store, *reader, data);
	mdb_txn_reset(*reader);
	return rc;
}

int
idem_lmdb_read(struct lmdb_store *store, int (*view)(struct lmdb_store *store, MDB_txn *txn, void *data),
               void *data)
{
	bool resized;
	int rc;

	do {
		MDB_txn *reader = NULL;

		(void)pthread_rwlock_rdlock(&store->env->gate);
		rc = read_in_gate(store, &reader, view, data, &resized);
		if (reader != NULL)
			mdb_txn_abort(reader);
		(void)pthread_rwlock_unlock(&store->env->gate);
		/* Another process made the map larger. */
	} while (resized && idem_lmdb_env_remap(store->env, 0) == 0);
	return rc;
}

/*
 * Asks the index whether the cell may exist.  The answer is no for nearly all new keys.  The caller holds
 * env->gate.
 */
static bool
may_exist(const struct lmdb_env *env, const struct idem_id *id)
{
	struct search search = idem_lmdb_index_search(env, idem_lmdb_tag_of(env, id));
	struct place place;

	return atomic_load(&env->status) == IDEM_OK &&
	       idem_lmdb_index_next(&search, idem_lmdb_now(env), &place);
}

/* Fills in io->seen if the cell is live and durable. */
static int
look_up(struct lmdb_store *store, MDB_txn *txn, void *data)
{
	struct lmdb_env *env = store->env;
	struct idem_io *io = data;
	uint64_t now_ms = idem_lmdb_now(env);
	struct found found;
	void *payload;
	int rc = idem_lmdb_find(env, txn, &io->id, now_ms, &found);

	if (rc != 0)
		return idem_lmdb_status(rc);
	if (!found.live || idem_lmdb_is_undurable(env, &found))
		return IDEM_LMDB_ASK_WRITER;
	rc = idem_lmdb_show(env, txn, &found, now_ms, &io->write.fingerprint, io->want_payload, &io->seen,
	                    &payload);
	io->store_data = payload;
	return idem_lmdb_status(rc);
}

/*
 * Reads a cell without waiting for the lock env->gate or enlarging the map.  Both could block for long: the
 * writer thread holds that lock for reading during an fsync, and for writing while it reopens the files.
 */
int
idem_lmdb_try_read(struct lmdb_store *store, struct idem_io *io)
{
	int rc = IDEM_LMDB_ASK_WRITER;
	bool resized = false;

	if (pthread_rwlock_tryrdlock(&store->env->gate) != 0)
		return rc;
	if (may_exist(store->env, &io->id))
		rc = read_in_gate(store, &store->reader, look_up, io, &resized);
	(void)pthread_rwlock_unlock(&store->env->gate);
	return resized ? IDEM_LMDB_ASK_WRITER : rc;
}
