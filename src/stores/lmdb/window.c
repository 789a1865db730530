/*
 * Prevents a scan from growing the process's resident memory.
 *
 * A scan reads through a window: a small range of LMDB's memory map.  When the window moves on, the pages of
 * the old range are unmapped.  They stay in the page cache, so other threads can use them at any time.
 */
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "layout.h"

/* A window spans one page table, because a page fault also maps neighbouring pages within that table. */
#define WINDOW_BYTES ((uintptr_t)2 << 20)

/* LMDB's first page has this number after its header. */
#define LMDB_MAGIC 0xbeefc0de
#define LMDB_MAGIC_AT 16

/*
 * LMDB does not reveal the address of its map.  So compute it from one page, which begins with its page
 * number.
 */
int
idem_lmdb_window_open(const struct lmdb_env *env, MDB_txn *txn, struct window *ret_window)
{
	char name[] = "cells", *page, *map;
	MDB_val key = {.mv_size = sizeof name - 1, .mv_data = name}, value;
	MDB_envinfo info;
	uint64_t number;
	uint32_t magic;
	int rc = mdb_get(txn, env->main, &key, &value);

	if (rc == 0)
		rc = mdb_env_info(env->mdb, &info);
	if (rc != 0)
		return rc;
	/*
	 * Use no window if the file's page size is larger than this machine's page size, because the file's
	 * pages may then be unaligned in memory.
	 */
	if (env->page_bytes > sysconf(_SC_PAGESIZE)) {
		*ret_window = (struct window){0};
		return 0;
	}
	page = (char *)value.mv_data - (uintptr_t)value.mv_data % env->page_bytes;
	memcpy(&number, page, sizeof number);
	if (number >= info.me_mapsize / env->page_bytes)
		return MDB_CORRUPTED;
	map = page - number * env->page_bytes;
	memcpy(&magic, map + LMDB_MAGIC_AT, sizeof magic);
	if (magic != LMDB_MAGIC)
		return MDB_CORRUPTED;
	*ret_window = (struct window){.map = map, .map_bytes = info.me_mapsize};
	return 0;
}

void
idem_lmdb_window_release(const struct window *window)
{
	uintptr_t map = (uintptr_t)window->map;
	uintptr_t from = MAX(window->start, map),
		  to = MIN(window->start + WINDOW_BYTES, map + window->map_bytes);

	/* Ignore errors: madvise() fails for locked memory, which should stay resident. */
	if (from < to)
		(void)madvise(window->map + (from - map), to - from, MADV_DONTNEED);
}

void
idem_lmdb_window_move(struct window *window, const void *address)
{
	uintptr_t start = (uintptr_t)address / WINDOW_BYTES * WINDOW_BYTES;

	if (start == window->start)
		return;
	idem_lmdb_window_release(window);
	window->start = start;
}
