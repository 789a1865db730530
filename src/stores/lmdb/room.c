/*
 * How much can still be written.
 *
 * LMDB copies each page it changes: in a full map nothing can be removed either.  So the last part of it
 * is kept for removals, and some more for the responses of the requests that are under way.
 */
#include <errno.h>
#include <sys/statvfs.h>

#include "layout.h"

#define CHECK_EVERY_MS 100
#define CHECK_AGAIN_MS 10

/* A new cell, and what is left empty beside it; generous. */
#define CELL_BYTES 320

/* With less than this an error of the disk is taken for a full one. */
#define DISK_FULL_BYTES ((uint64_t)1 << 20)

/* See IDEM_LMDB_AUTO_BYTES. */
#define FOR_OTHERS_MAX ((uint64_t)16 << 30)

/* New keys leave at least KEPT_PAGES_MIN free.  PAGES_ADVISED is the smallest store with pages of 4 kB. */
#define KEPT_PAGES_MIN 64
#define PAGES_MIN (KEPT_PAGES_MIN + 32)
#define PAGES_ADVISED 256

/* What every file of LMDB has, apart from our tables. */
#define FREE_LIST_TABLE 0
#define META_PAGES 2

#define MIN(a, b) ((a) < (b) ? (a) : (b))
#define MAX(a, b) ((a) > (b) ? (a) : (b))

/* Asks each table for its size, because LMDB's list of free pages grows with the store. */
int
idem_lmdb_used_pages(const struct lmdb_env *env, MDB_txn *txn, uint64_t *ret_pages)
{
	const MDB_dbi tables[] = {FREE_LIST_TABLE, env->main, env->cells, env->payloads};
	uint64_t pages = META_PAGES;

	for (size_t i = 0; i < sizeof tables / sizeof *tables; i++) {
		MDB_stat table;
		int rc = mdb_stat(txn, tables[i], &table);

		if (rc != 0)
			return rc;
		pages += table.ms_branch_pages + table.ms_leaf_pages + table.ms_overflow_pages;
	}
	*ret_pages = pages;
	return 0;
}

static int
stat_disk(const struct lmdb_env *env, struct statvfs *ret_fs)
{
	int fd, rc = mdb_env_get_fd(env->mdb, &fd);

	return rc == 0 && fstatvfs(fd, ret_fs) == -1 ? errno : rc;
}

static uint64_t
free_bytes(const struct statvfs *fs)
{
	return (uint64_t)fs->f_bavail * fs->f_frsize;
}

bool
idem_lmdb_room_has_disk(const struct lmdb_env *env)
{
	struct statvfs fs = {0};

	return stat_disk(env, &fs) != 0 || free_bytes(&fs) >= DISK_FULL_BYTES;
}

/* How much of the free disk new keys may take. */
static uint64_t
allowance(const MDB_envinfo *info, uint64_t file_bytes, const struct statvfs *fs)
{
	uint64_t left = free_bytes(fs);
	uint64_t for_others = MIN((uint64_t)fs->f_blocks * fs->f_frsize / 5, FOR_OTHERS_MAX);
	uint64_t in_any_case = IDEM_LMDB_DEFAULT_BYTES - MIN(IDEM_LMDB_DEFAULT_BYTES, file_bytes);

	if (info->me_mapsize != IDEM_LMDB_AUTO_BYTES)
		return left;
	return MAX(left - MIN(left, for_others), MIN(left, in_any_case));
}

int
idem_lmdb_room_limit(const struct lmdb_env *env, uint64_t *ret_bytes)
{
	struct statvfs fs = {0};
	MDB_envinfo info;
	uint64_t file_bytes;
	int rc = mdb_env_info(env->mdb, &info);

	if (rc == 0)
		rc = stat_disk(env, &fs);
	if (rc != 0)
		return rc;
	file_bytes = ((uint64_t)info.me_last_pgno + 1) * env->page_bytes;
	*ret_bytes = info.me_mapsize;
	if (info.me_mapsize == IDEM_LMDB_AUTO_BYTES)
		*ret_bytes = MIN(info.me_mapsize, file_bytes + allowance(&info, file_bytes, &fs));
	return 0;
}

uint64_t
idem_lmdb_room_kept(uint64_t map_bytes, unsigned page_bytes)
{
	return page_bytes * MAX(KEPT_PAGES_MIN, MIN(map_bytes / page_bytes / 16, 16384));
}

int
idem_lmdb_room_check_size(const struct lmdb_env *env, char *why, size_t cap)
{
	MDB_envinfo info;
	int rc = mdb_env_info(env->mdb, &info);

	if (rc != 0)
		return idem_lmdb_why(why, cap, env->path, "data.mdb", rc);
	if (info.me_mapsize / env->page_bytes >= PAGES_MIN)
		return IDEM_OK;
	return idem_say(why, cap, IDEM_E_INVALID,
	                "%s: the store is too small for its pages of %u kB: set size=%um or more", env->path,
	                env->page_bytes >> 10, (PAGES_ADVISED * env->page_bytes) >> 20);
}

static int
measure(struct lmdb_env *env, MDB_txn *txn)
{
	uint64_t map, used, map_left, disk_left, allowed, filled = 0, page = env->page_bytes;
	struct room *room = &env->room;
	struct statvfs fs = {0};
	MDB_envinfo info;
	int rc = mdb_env_info(env->mdb, &info);

	if (rc == 0)
		rc = stat_disk(env, &fs);
	if (rc == 0)
		rc = idem_lmdb_used_pages(env, txn, &filled);
	if (rc != 0)
		return rc;
	map = info.me_mapsize / page;
	used = (uint64_t)info.me_last_pgno + 1;
	map_left = map - MIN(map, used);
	room->disk_bytes = free_bytes(&fs);
	disk_left = room->disk_bytes / page;
	allowed = MIN(map_left, allowance(&info, used * page, &fs) / page);
	room->for_new = idem_lmdb_room_kept(info.me_mapsize, env->page_bytes);
	room->for_all = page * MAX(32, MIN(map / 128, 1024));
	room->for_others = page * (MIN(map_left, disk_left) - allowed);
	room->disk = allowed < map_left;
	room->bytes = page * (MIN(map_left, disk_left) + used - MIN(used, filled));
	return 0;
}

int
idem_lmdb_room_check(struct lmdb_env *env, MDB_txn *txn)
{
	uint64_t now_ms = idem_lmdb_uptime_ms();
	uint64_t every_ms = idem_lmdb_room_is_short(env) ? CHECK_AGAIN_MS : CHECK_EVERY_MS;
	int rc;

	if (env->room.checked && now_ms - env->room.checked_ms < every_ms)
		return 0;
	rc = measure(env, txn);
	env->room.checked = rc == 0;
	env->room.checked_ms = now_ms;
	return rc;
}

bool
idem_lmdb_room_is_short(const struct lmdb_env *env)
{
	return env->room.bytes < env->room.for_others + env->room.for_new + env->room.for_new / 2;
}

/* A payload that is longer than half a page has pages of its own. */
static uint64_t
needs(const struct lmdb_env *env, const struct op *op, bool is_new)
{
	uint64_t payload = op->write.payload.len, page = env->page_bytes;

	if (payload > page / 2)
		payload = (payload + 16 + page - 1) / page * page;
	return payload + (is_new ? CELL_BYTES : 0);
}

bool
idem_lmdb_room_take(struct lmdb_env *env, const struct op *op, bool is_new)
{
	uint64_t need = needs(env, op, is_new);
	uint64_t spare = is_new ? env->room.for_others + env->room.for_new : env->room.for_all;

	if (env->room.bytes < need + spare)
		return false;
	env->room.bytes -= need;
	return true;
}
