/*
 * All cells, in the order of their places.
 *
 * A page is copied in a read transaction, and shown after its end: found() may take long, as a program does
 * whose output waits in a pager, and LMDB reuses no page that was freed since the oldest transaction began.
 */
#include <stdlib.h>
#include <string.h>

#include "../doubts.h"
#include "layout.h"

#define PAGE_CELLS 256
/* A scan of doubts skips responses without checking their sums, so its pages cover more cells. */
#define DOUBT_PAGE_CELLS 4096

_Static_assert(SCAN_MODE_AT > sizeof(struct place), "a cursor is a place, and whether there is one");

struct copy {
	struct idem_id id;
	struct idem_cell cell;
	uint8_t payload[IDEM_SCAN_PAYLOAD];
};

struct page {
	struct idem_scan *scan;
	size_t count;
	struct copy copies[PAGE_CELLS];
};

/* One that is damaged is its own key's misfortune: idem_lmdb_verify() tells of it. */
static int
copy_cell(const struct lmdb_env *env, MDB_txn *txn, struct page *page, const MDB_val *key,
          const MDB_val *value, uint64_t now_ms)
{
	static const struct idem_fingerprint none;
	struct copy *copy = &page->copies[page->count];
	struct found found;
	struct idem_bytes begin;
	void *payload;
	int rc = idem_lmdb_read_cell(key, value, now_ms, &found);

	if (rc == MDB_CORRUPTED)
		return 0;
	if (rc != 0 || !found.live)
		return rc;
	rc = idem_lmdb_show(env, txn, &found, now_ms, &none, false, &copy->cell, &payload);
	if (rc != 0)
		return rc;
	copy->id = found.kept.id;
	begin = idem_lmdb_payload_begin(env, txn, &found.kept, sizeof copy->payload);
	if (begin.len > 0)
		memcpy(copy->payload, begin.data, begin.len);
	copy->cell.payload = (struct idem_bytes){begin.len > 0 ? copy->payload : NULL, begin.len};
	page->count++;
	return 0;
}

int
idem_lmdb_behind(MDB_cursor *at, const struct place *last, MDB_val *ret_key, MDB_val *ret_value)
{
	struct place place;
	int rc;

	if (last == NULL)
		return mdb_cursor_get(at, ret_key, ret_value, MDB_FIRST);
	place = *last;
	*ret_key = (MDB_val){.mv_size = sizeof place.b, .mv_data = place.b};
	rc = mdb_cursor_get(at, ret_key, ret_value, MDB_SET_RANGE);
	if (rc == 0 && ret_key->mv_size == sizeof last->b &&
	    memcmp(ret_key->mv_data, last->b, sizeof last->b) == 0)
		rc = mdb_cursor_get(at, ret_key, ret_value, MDB_NEXT);
	return rc;
}

static bool
is_response(const MDB_val *value)
{
	struct kept kept;

	if (value->mv_size != sizeof kept)
		return false;
	memcpy(&kept.state, (const char *)value->mv_data + offsetof(struct kept, state), sizeof kept.state);
	return kept.state == IDEM_STORED;
}

static int
copy_page(const struct lmdb_env *env, MDB_txn *txn, MDB_cursor *at, struct page *page)
{
	struct idem_scan *scan = page->scan;
	bool only_doubts = scan->cursor[SCAN_MODE_AT] == SCAN_DOUBTS;
	int cells = only_doubts ? DOUBT_PAGE_CELLS : PAGE_CELLS;
	uint64_t now_ms = idem_lmdb_now(env);
	struct place place;
	MDB_val key, value;
	int rc;

	memcpy(place.b, scan->cursor, sizeof place.b); /* there may be nothing behind it */
	rc = idem_lmdb_behind(at, scan->cursor[sizeof place] != 0 ? &place : NULL, &key, &value);
	for (int i = 0; rc == 0 && i < cells && page->count < PAGE_CELLS; i++) {
		if (key.mv_size != sizeof place.b)
			return MDB_CORRUPTED;
		memcpy(place.b, key.mv_data, sizeof place.b);
		if (!only_doubts || !is_response(&value))
			rc = copy_cell(env, txn, page, &key, &value, now_ms);
		if (rc == 0)
			rc = mdb_cursor_get(at, &key, &value, MDB_NEXT);
	}
	if (rc != 0 && rc != MDB_NOTFOUND)
		return rc;
	scan->end = rc == MDB_NOTFOUND;
	memcpy(scan->cursor, place.b, sizeof place.b);
	scan->cursor[sizeof place] = 1;
	return 0;
}

static int
copy_in_txn(struct lmdb_store *store, MDB_txn *txn, void *data)
{
	MDB_cursor *at;
	int rc = mdb_cursor_open(txn, store->env->cells, &at);

	if (rc != 0)
		return idem_lmdb_status(rc);
	rc = copy_page(store->env, txn, at, data);
	mdb_cursor_close(at);
	return idem_lmdb_status(rc);
}

int
idem_lmdb_scan(struct idem_store *base, struct idem_scan *scan)
{
	struct page *page = malloc(sizeof *page);
	int rc;

	if (page == NULL) {
		scan->status = IDEM_E_NOMEM;
		return IDEM_OK;
	}
	page->scan = scan;
	page->count = 0;
	rc = idem_lmdb_read((struct lmdb_store *)base, copy_in_txn, page);
	/* Also what was read before an error: it may be all that can be had. */
	for (size_t i = 0; i < page->count; i++)
		scan->found(scan, &page->copies[i].id, &page->copies[i].cell);
	free(page);
	scan->status = rc == IDEM_LMDB_ASK_WRITER ? IDEM_E_UNAVAILABLE : rc;
	return IDEM_OK;
}

void
idem_lmdb_scan_cancel(struct idem_store *base, struct idem_scan *scan)
{
	(void)base;
	(void)scan; /* none is ever pending */
}
