/* One MDB_env: opened, checked, mapped anew, closed. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <idem/guard.h>

#include "team.h"

#define READERS_MAX 1022

/* ---- the files ---- */

static int
stat_data(const struct lmdb_env *env, struct stat *ret_stat)
{
	char name[PATH_MAX];

	if (!idem_lmdb_name(env, "data.mdb", name))
		return ENAMETOOLONG;
	return stat(name, ret_stat) == -1 ? errno : 0;
}

static int
say_cut_short(const struct lmdb_env *env, char *why, size_t cap)
{
	return idem_say(
		why, cap, IDEM_E_CORRUPT,
		"%s/data.mdb: it was cut short: restore a backup, or move all files of the directory away "
		"and lose its keys",
		env->path);
}

static int
make_directory(const struct lmdb_env *env, char *why, size_t cap)
{
	if (mkdir(env->path, 0700) == -1 && errno != EEXIST)
		return idem_lmdb_why(why, cap, env->path, "", errno);
	return IDEM_OK;
}

/* Before LMDB sees it: an empty file would be a new store to it. */
static int
check_data(struct lmdb_env *env, bool create, bool alone, bool *ret_new, char *why, size_t cap)
{
	uint64_t floor = atomic_load(&env->run->floor); /* before the length: both only grow */
	struct stat st;
	int rc = stat_data(env, &st);

	*ret_new = rc == ENOENT;
	if (rc == ENOENT && create && alone && floor == 0) /* there never was one */
		return IDEM_OK;
	if (rc == ENOENT)
		return idem_say(why, cap, IDEM_E_UNAVAILABLE,
		                "%s/data.mdb: it was removed while it was in use: put it back, or stop all "
		                "processes that use it and empty the directory, which loses all keys",
		                env->path);
	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, "data.mdb", rc);
	if (st.st_size == 0) /* LMDB would begin anew in it */
		return say_cut_short(env, why, cap);
	if (st.st_ino == env->run->data_inode)
		return (uint64_t)st.st_size < floor ? say_cut_short(env, why, cap) : IDEM_OK;
	if (!alone)
		return idem_say(why, cap, IDEM_E_UNAVAILABLE,
		                "%s/data.mdb: it was replaced while other processes use it: wait until they "
		                "notice, or stop them",
		                env->path);
	return IDEM_OK;
}

/* Nobody else writes.  Whoever is not alone knows by the floor. */
static int
check_length(const struct lmdb_env *env, char *why, size_t cap)
{
	bool whole;
	int rc = idem_lmdb_is_whole(env, &whole);

	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, "data.mdb", rc);
	return whole ? IDEM_OK : say_cut_short(env, why, cap);
}

static void
raise_floor(struct run *run, uint64_t bytes)
{
	uint64_t floor = atomic_load(&run->floor);

	while (floor < bytes && !atomic_compare_exchange_weak(&run->floor, &floor, bytes))
		;
}

int
idem_lmdb_env_health(struct lmdb_env *env)
{
	uint64_t floor = atomic_load(&env->run->floor); /* before the length: both only grow */
	struct stat st;
	int fd;

	if (atomic_load(&env->status) != IDEM_OK)
		return atomic_load(&env->status);
	if (mdb_env_get_fd(env->mdb, &fd) != 0 || fstat(fd, &st) == -1 || st.st_nlink == 0)
		return IDEM_E_UNAVAILABLE;
	if ((uint64_t)st.st_size < floor)
		return IDEM_E_CORRUPT;
	raise_floor(env->run, (uint64_t)st.st_size);
	return IDEM_OK;
}

/* It, or its directory, was moved, and another one is in its place. */
static bool
is_elsewhere(const struct lmdb_env *env)
{
	struct stat ours, there;
	int fd;

	return mdb_env_get_fd(env->mdb, &fd) == 0 && fstat(fd, &ours) == 0 && stat_data(env, &there) == 0 &&
	       (ours.st_ino != there.st_ino || ours.st_dev != there.st_dev);
}

int
idem_lmdb_env_health_of_all(struct lmdb_env *env)
{
	int rc = idem_lmdb_env_health(env);
	struct stat st;

	/* Who opens it now has another one, and sees neither our locks nor what we share. */
	if (rc == IDEM_OK && (fstat(env->run_fd, &st) == -1 || st.st_nlink == 0 || is_elsewhere(env)))
		rc = IDEM_E_UNAVAILABLE;
	return rc;
}

bool
idem_lmdb_env_is_outgrown(const struct lmdb_env *env)
{
	MDB_envinfo info;

	return mdb_env_info(env->mdb, &info) != 0 || info.me_last_pgno >= info.me_mapsize / env->page_bytes ||
	       idem_lmdb_index_is_short(env);
}

/* ---- the tables ---- */

static int
new_meta(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, int *ret_status)
{
	MDB_stat stat;
	int rc = mdb_stat(txn, env->main, &stat);

	if (rc == 0 && stat.ms_entries != 0)
		return MDB_INCOMPATIBLE;
	memset(meta, 0, sizeof *meta);
	memcpy(meta->magic, IDEM_LMDB_MAGIC, sizeof meta->magic);
	meta->version = IDEM_LMDB_VERSION;
	meta->next_number = 1;
	if (rc == 0)
		*ret_status = idem_random(NULL, meta->uuid, sizeof meta->uuid);
	if (rc == 0 && *ret_status == IDEM_OK)
		*ret_status = idem_random(NULL, &meta->secret, sizeof meta->secret);
	return *ret_status == IDEM_OK ? rc : EIO;
}

static int
open_tables(struct lmdb_env *env, MDB_txn *txn, unsigned create)
{
	int rc = mdb_dbi_open(txn, "cells", create, &env->cells);

	if (rc == 0)
		rc = mdb_dbi_open(txn, "payloads", create, &env->payloads);
	return rc;
}

static int
start_session(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, int *ret_status)
{
	int rc = 0;

	if (!idem_lmdb_index_is_of(env, meta))
		rc = idem_lmdb_index_rebuild(env, txn, idem_lmdb_now(env));
	if (rc != 0)
		return rc;
	*ret_status = idem_random(NULL, &meta->session, sizeof meta->session);
	if (*ret_status != IDEM_OK)
		return EIO;
	meta->session |= 1; /* 0: there is none */
	meta->commit++;
	return idem_lmdb_meta_put(env, txn, meta);
}

/*
 * Whoever comes alone commits, and syncs all that was committed before.  Others only read: one of those who
 * are there may have been stopped with LMDB's lock in its hand.
 */
static int
start(struct lmdb_env *env, MDB_txn *txn, bool alone, struct meta *meta, int *ret_status)
{
	int rc = mdb_dbi_open(txn, NULL, 0, &env->main);

	if (rc == 0)
		rc = idem_lmdb_meta_get(env, txn, meta);
	if (rc == MDB_NOTFOUND && alone)
		rc = new_meta(env, txn, meta, ret_status);
	if (rc == 0)
		rc = open_tables(env, txn, alone ? MDB_CREATE : 0);
	if (rc != 0)
		return rc;
	*ret_status = idem_lmdb_clock_start(env, meta);
	if (*ret_status != IDEM_OK)
		return EIO;
	memcpy(env->uuid, meta->uuid, sizeof env->uuid);
	env->secret = meta->secret;
	if (alone)
		rc = start_session(env, txn, meta, ret_status);
	env->last_commit = meta->commit;
	return rc;
}

static int
say_not_started(const struct lmdb_env *env, int rc, int status, char *why, size_t cap)
{
	if (status == IDEM_E_SYSTEM)
		return idem_say(why, cap, status,
		                "%s: cannot read /proc/sys/kernel/random/boot_id: mount /proc", env->path);
	if (status != IDEM_OK)
		return idem_say(why, cap, status, "%s: %s", env->path, idem_strerror(status));
	if (rc == EAGAIN) /* claim_process_id() */
		return idem_say(
			why, cap, IDEM_E_UNAVAILABLE,
			"%s: a process in another PID namespace (container) uses the store under the same "
			"process id, %d, and LMDB cannot tell the two apart: run both in one container "
			"(docker exec, kubectl exec), or let the containers share a PID namespace",
			env->path, (int)getpid());
	if (rc == MDB_INCOMPATIBLE)
		return idem_say(why, cap, IDEM_E_CORRUPT,
		                "%s/data.mdb: it is not Idem's: choose another directory", env->path);
	if (rc == MDB_VERSION_MISMATCH)
		return idem_say(why, cap, IDEM_E_VERSION,
		                "%s/data.mdb: it is of another version of Idem; this version uses format "
		                "%d: run the version that wrote it, or choose another directory",
		                env->path, IDEM_LMDB_VERSION);
	if (rc == MDB_INVALID) /* idem_lmdb_meta_get() */
		return idem_say(why, cap, IDEM_E_CORRUPT,
		                "%s/data.mdb: it is another store than the one that was in use: restore the "
		                "original file, or restart all processes that use the directory",
		                env->path);
	return idem_lmdb_why(why, cap, env->path, "data.mdb", rc);
}

/* At its first read, a process locks the byte of lock.mdb at its id, or fails with EAGAIN: mdb_reader_pid().
 */
static int
claim_process_id(const struct lmdb_env *env)
{
	MDB_txn *txn;
	int rc = mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, &txn);

	if (rc == 0)
		mdb_txn_abort(txn);
	return rc;
}

/* The end of a transaction keeps the tables open, also if it only read. */
static int
start_tables(struct lmdb_env *env, bool alone, char *why, size_t cap)
{
	struct meta meta;
	MDB_txn *txn;
	int rc = claim_process_id(env), status = IDEM_OK;

	if (rc == 0)
		rc = mdb_txn_begin(env->mdb, NULL, alone ? 0 : MDB_RDONLY, &txn);
	if (rc != 0)
		return say_not_started(env, rc, status, why, cap);
	rc = start(env, txn, alone, &meta, &status);
	if (rc == 0)
		rc = mdb_txn_commit(txn);
	else
		mdb_txn_abort(txn);
	if (rc != 0)
		return say_not_started(env, rc, status, why, cap);
	if (alone) {
		atomic_store(&env->run->index_session, meta.session);
		env->run->index_next = meta.commit;
		idem_lmdb_index_committed(env->run, meta.commit);
	}
	return IDEM_OK;
}

/* ---- opening ---- */

/* Is there address space for a store of that size and its index?  RLIMIT_AS may say no. */
static bool
can_map(size_t size)
{
	size_t len = size + size / 2;
	void *area = mmap(NULL, len, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	return area != MAP_FAILED && munmap(area, len) == 0;
}

static size_t
map_size(const struct lmdb_env *env, bool is_new)
{
	if ((env->size == 0 && is_new) || (env->size == IDEM_LMDB_AUTO_BYTES && !can_map(env->size)))
		return IDEM_LMDB_DEFAULT_BYTES;
	return env->size;
}

/* LMDB opens its other descriptors with O_CLOEXEC, but not this one. */
static int
close_on_exec(MDB_env *mdb)
{
	int fd, rc = mdb_env_get_fd(mdb, &fd);

	return rc == 0 && fcntl(fd, F_SETFD, FD_CLOEXEC) == -1 ? errno : rc;
}

static int
open_mdb(struct lmdb_env *env, bool is_new)
{
	size_t size = map_size(env, is_new);
	MDB_stat stat;
	int rc = mdb_env_create(&env->mdb);

	if (rc != 0)
		return rc;
	rc = mdb_env_set_maxdbs(env->mdb, 2);
	if (rc == 0)
		rc = mdb_env_set_maxreaders(env->mdb, READERS_MAX);
	if (rc == 0 && size != 0)
		rc = mdb_env_set_mapsize(env->mdb, size);
	if (rc == 0)
		rc = mdb_env_open(env->mdb, env->path, MDB_NOTLS | MDB_NORDAHEAD, 0600);
	if (rc == 0)
		rc = close_on_exec(env->mdb);
	if (rc == 0)
		rc = mdb_env_stat(env->mdb, &stat);
	if (rc != 0)
		return rc;
	env->page_bytes = stat.ms_psize;
	return idem_lmdb_index_map(env);
}

/* Before the first write that no fsync follows, so that the next boot knows. */
static int
mark_unsynced(struct lmdb_env *env)
{
	if (env->sync != IDEM_LMDB_SYNC_PROCESS || env->run->unsynced)
		return 0;
	env->run->unsynced = 1;
	return idem_lmdb_run_sync(env);
}

/* All that is there survives a power cut from now on. */
static int
sync_all(struct lmdb_env *env)
{
	int rc = 0;

	if (env->run->unsynced)
		rc = mdb_env_sync(env->mdb, 1);
	if (rc != 0)
		return rc;
	atomic_store(&env->run->durable, env->last_commit);
	if (!env->run->unsynced)
		return 0;
	env->run->unsynced = 0;
	return idem_lmdb_run_sync(env);
}

/* Two lock files would be two locks on one data.mdb. */
static int
check_lock(const struct lmdb_env *env, bool alone, char *why, size_t cap)
{
	char name[PATH_MAX];
	struct stat st;

	if (!idem_lmdb_name(env, "lock.mdb", name) || stat(name, &st) == -1)
		return idem_lmdb_why(why, cap, env->path, "lock.mdb", errno);
	if (alone)
		env->run->lock_inode = st.st_ino;
	if (env->run->lock_inode == st.st_ino)
		return IDEM_OK;
	return idem_say(
		why, cap, IDEM_E_UNAVAILABLE,
		"%s/lock.mdb: it was removed while it was in use: stop all processes that use it, then "
		"start them again",
		env->path);
}

static int
settle_files(struct lmdb_env *env, bool alone, char *why, size_t cap)
{
	struct stat st;
	int rc = stat_data(env, &st);

	if (rc == 0 && alone && env->sync != IDEM_LMDB_SYNC_PROCESS)
		rc = sync_all(env);
	if (rc == 0 && env->sync == IDEM_LMDB_SYNC_PROCESS)
		rc = mdb_env_set_flags(env->mdb, MDB_NOSYNC, 1);
	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, "data.mdb", rc);
	if (alone)
		atomic_store(&env->run->floor, (uint64_t)st.st_size);
	env->run->data_inode = st.st_ino;
	rc = alone ? idem_lmdb_run_sync(env) : 0; /* and the names of new files */
	return rc == 0 ? IDEM_OK : idem_lmdb_why(why, cap, env->path, "idem.run", rc);
}

/* LMDB does not say which of its files it means. */
static const char *
culprit(const struct lmdb_env *env, int rc)
{
	char name[PATH_MAX];

	if (rc == ENOENT || rc == ENOTDIR)
		return "";
	if (rc == EACCES && idem_lmdb_name(env, "lock.mdb", name) &&
	    faccessat(AT_FDCWD, name, R_OK | W_OK, AT_EACCESS) == -1 && errno == EACCES)
		return "lock.mdb";
	return "data.mdb";
}

/* A wrong path looks just like a first start, and retries of what is recorded elsewhere are executed again.
 */
static void
tell_begun(struct lmdb_env *env)
{
	(void)pthread_mutex_lock(&env->lock);
	(void)idem_say(
		env->report, sizeof env->report, 0,
		"%s: " IDEM_REPORT_NEW_STORE ": this is normal on a first start; if "
		"you expected keys there, correct the path, or retries of earlier requests are executed "
		"again",
		env->path);
	atomic_fetch_add(&env->report_count, 1);
	(void)pthread_mutex_unlock(&env->lock);
}

static int
open_all(struct lmdb_env *env, bool create, char *why, size_t cap)
{
	uint64_t told = atomic_load(&env->report_count);
	bool alone, is_new;
	int dead, rc = idem_lmdb_run_open(env, &alone, why, cap);

	if (rc == IDEM_OK)
		rc = check_data(env, create, alone, &is_new, why, cap);
	if (rc != IDEM_OK)
		return rc;
	rc = mark_unsynced(env);
	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, "idem.run", rc);
	rc = open_mdb(env, is_new);
	if (rc == 0)
		rc = mdb_reader_check(env->mdb, &dead);
	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, culprit(env, rc), rc);
	rc = check_lock(env, alone, why, cap);
	if (rc == IDEM_OK)
		rc = idem_lmdb_room_check_size(env, why, cap);
	if (rc == IDEM_OK && alone)
		rc = check_length(env, why, cap);
	if (rc == IDEM_OK)
		rc = start_tables(env, alone, why, cap);
	/* Its first commit.  If files were set aside for it, that was told. */
	if (rc == IDEM_OK && alone && env->last_commit == 1 && atomic_load(&env->report_count) == told)
		tell_begun(env);
	return rc == IDEM_OK ? settle_files(env, alone, why, cap) : rc;
}

static void
drop(struct lmdb_env *env)
{
	if (env->mdb != NULL)
		mdb_env_close(env->mdb);
	env->mdb = NULL;
	idem_lmdb_index_unmap(env);
	idem_lmdb_run_close(env);
	idem_lmdb_team_leave(env);
}

static void
remember_directory(struct lmdb_env *env)
{
	struct stat st;

	if (stat(env->path, &st) == -1)
		return; /* it was there a moment ago; then the path alone says what it is */
	env->device = st.st_dev;
	env->inode = st.st_ino;
}

/* With sync=process there are no flushes to share.  A report of a new or lost store is never replaced. */
static void
join_team(struct lmdb_env *env)
{
	int rc = env->sync == IDEM_LMDB_SYNC_PROCESS ? 0 : idem_lmdb_team_join(env);
	char why[WHY_MAX];

	if (rc == 0 || atomic_load(&env->report_count) > 0)
		return;
	(void)idem_say(why, sizeof why, 0,
	               "%s: processes cannot share commits, so several processes are slower than one: let "
	               "them allocate %zu MB of System V shared memory (%s)",
	               env->path, (sizeof(struct team) >> 20) + 1, strerror(rc));
	idem_lmdb_report(env, TROUBLE_NONE, why);
}

int
idem_lmdb_env_open(struct lmdb_env *env, bool create, char *why, size_t cap)
{
	int rc = create ? make_directory(env, why, cap) : IDEM_OK;

	if (rc == IDEM_OK)
		rc = open_all(env, create, why, cap);
	if (rc != IDEM_OK) {
		drop(env);
		atomic_store(&env->status, rc);
		return rc;
	}
	join_team(env);
	idem_lmdb_run_opened(env);
	remember_directory(env);
	env->generation++;
	env->strict = true; /* as LMDB opens it */
	env->room = (struct room){0};
	atomic_store(&env->status, IDEM_OK);
	return IDEM_OK;
}

/* ---- closing ---- */

static void
drop_readers(struct lmdb_env *env)
{
	(void)pthread_mutex_lock(&env->lock);
	for (struct lmdb_store *store = env->stores; store != NULL; store = store->next) {
		if (store->reader != NULL)
			mdb_txn_abort(store->reader);
		store->reader = NULL;
	}
	(void)pthread_mutex_unlock(&env->lock);
}

void
idem_lmdb_env_close(struct lmdb_env *env)
{
	if (env->mdb == NULL)
		return;
	drop_readers(env);
	/* What cannot be synced stays marked: it outlives the process, and its marks tell the next boot. */
	if (env->run->unsynced && atomic_load(&env->status) == IDEM_OK && idem_lmdb_run_last(env) &&
	    sync_all(env) != 0)
		env->run->unsynced = 1;
	drop(env);
}

void
idem_lmdb_env_fail(struct lmdb_env *env, int status)
{
	atomic_store(&env->status, status);
}

static int
remap(struct lmdb_env *env, size_t size)
{
	MDB_envinfo info;
	int rc;

	if (atomic_load(&env->status) != IDEM_OK)
		return MDB_PANIC; /* it is opened anew, and mapped then */
	rc = mdb_env_info(env->mdb, &info);
	if (rc == 0)
		rc = mdb_env_set_mapsize(env->mdb, size > info.me_mapsize ? size : 0);
	if (rc == 0)
		rc = idem_lmdb_index_map(env);
	if (rc != 0)
		idem_lmdb_env_fail(env, IDEM_E_UNAVAILABLE); /* LMDB has unmapped it already */
	else if (size > env->size)
		env->size = size;
	env->room.checked = false;
	return rc;
}

int
idem_lmdb_env_remap(struct lmdb_env *env, size_t size)
{
	int rc;

	(void)pthread_rwlock_wrlock(&env->gate);
	rc = remap(env, size);
	(void)pthread_rwlock_unlock(&env->gate);
	return rc;
}
