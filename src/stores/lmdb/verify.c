/* Is everything where it must be?  For tests and tools. */
#include <endian.h>
#include <string.h>

#include "unfinished.h"

#define PAGE_CELLS 256

struct census {
	const struct lmdb_env *env;
	MDB_txn *txn;
	struct place last; /* that was looked at */
	struct coverage coverage;
	uint64_t done, total;
	bool end, said;
	char *buf;
	size_t cap;
};

static int
wrong(struct census *census, const char *what)
{
	census->said = true;
	return idem_say(census->buf, census->cap, IDEM_E_CORRUPT, "%s/data.mdb: %s", census->env->path, what);
}

/* Is it there now?  This census sees an earlier moment. */
static bool
is_there_still(const struct census *census, const struct place *place)
{
	struct place copy = *place;
	MDB_val key = {.mv_size = sizeof copy.b, .mv_data = copy.b}, value;
	MDB_txn *txn;
	int rc = mdb_txn_begin(census->env->mdb, NULL, MDB_RDONLY, &txn);

	if (rc != 0)
		return false;
	rc = mdb_get(txn, census->env->cells, &key, &value);
	mdb_txn_abort(txn);
	return rc == 0;
}

/* The index is as it is now, and may just be moving what is looked for: then it is found the second time. */
static bool
is_lost(const struct census *census, const struct place *place)
{
	return !idem_lmdb_index_has(census->env, place) && is_there_still(census, place) &&
	       !idem_lmdb_index_has(census->env, place) && !idem_lmdb_index_is_short(census->env);
}

static int
check_cell(struct census *census, const MDB_val *key, const MDB_val *value)
{
	const struct lmdb_env *env = census->env;
	uint64_t now_ms = idem_lmdb_now(env), due_ms;
	struct found found;
	const struct kept *kept = &found.kept;
	MDB_val payload;

	if (idem_lmdb_read_cell(key, value, now_ms, &found) != 0)
		return wrong(census, "a record has a wrong length or checksum");
	if (kept->state < IDEM_LOCKED || kept->state > IDEM_DOUBT)
		return wrong(census, "a record has an unknown state");
	due_ms = idem_lmdb_due(&found.place);
	if (due_ms < PLACE_DUE_MAX && kept->stamp_ms + kept->retain_ms > due_ms)
		return wrong(census, "a record is scheduled to expire too early");
	if (idem_lmdb_tag(&found.place) != idem_lmdb_tag_of(env, &kept->id))
		return wrong(census, "a record has the tag of another key");
	if (due_ms > now_ms && is_lost(census, &found.place))
		return wrong(census, "a record is missing from the index");
	if (found.live && due_ms > now_ms && kept->state != IDEM_STORED &&
	    !place_is_before(census->coverage.last, found.place) &&
	    idem_lmdb_unfinished_find(env, census->txn, &found.place) != 0)
		return wrong(census, "a key is missing from the list of unfinished keys");
	if (idem_lmdb_payload(env, census->txn, kept, &payload) != 0)
		return wrong(census, "a record's response is missing or damaged");
	return IDEM_OK;
}

static int
check_page(struct census *census, MDB_cursor *at)
{
	MDB_val key, value;
	int rc = idem_lmdb_behind(at, census->done > 0 ? &census->last : NULL, &key, &value), status;

	for (int i = 0; rc == 0 && i < PAGE_CELLS; i++) {
		status = check_cell(census, &key, &value);
		if (status != IDEM_OK)
			return status;
		memcpy(census->last.b, key.mv_data, sizeof census->last.b);
		census->done++;
		rc = mdb_cursor_get(at, &key, &value, MDB_NEXT);
	}
	census->end = rc == MDB_NOTFOUND;
	return rc == 0 || rc == MDB_NOTFOUND ? IDEM_OK : wrong(census, mdb_strerror(rc));
}

static int
check_cells(struct lmdb_store *store, MDB_txn *txn, void *data)
{
	struct census *census = data;
	MDB_stat cells;
	MDB_cursor *at;
	int rc = mdb_stat(txn, store->env->cells, &cells);

	if (rc == 0)
		rc = idem_lmdb_coverage_get(store->env, txn, &census->coverage);
	if (rc == 0)
		rc = mdb_cursor_open(txn, store->env->cells, &at);
	if (rc != 0)
		return idem_lmdb_status(rc);
	census->txn = txn;
	census->total = cells.ms_entries;
	rc = check_page(census, at);
	mdb_cursor_close(at);
	return rc;
}

/* Of the cells that are there in this transaction. */
static int
count_payloads(const struct lmdb_env *env, MDB_txn *txn, size_t *ret_count)
{
	struct kept kept;
	MDB_cursor *at;
	MDB_val key, value;
	int rc = mdb_cursor_open(txn, env->cells, &at);

	*ret_count = 0;
	if (rc != 0)
		return rc;
	while ((rc = mdb_cursor_get(at, &key, &value, MDB_NEXT)) == 0)
		if (value.mv_size == sizeof kept) {
			memcpy(&kept, value.mv_data, sizeof kept); /* it may be unaligned there */
			*ret_count += kept.payload != 0;
		}
	mdb_cursor_close(at);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Each cell's payload was found: if there are no more, all belong to one.  Only one transaction can tell. */
static int
check_counts(struct lmdb_store *store, MDB_txn *txn, void *data)
{
	struct census *census = data;
	MDB_stat payloads;
	size_t count;
	int rc = mdb_stat(txn, store->env->payloads, &payloads);

	if (rc == 0)
		rc = count_payloads(store->env, txn, &count);
	if (rc != 0)
		return wrong(census, mdb_strerror(rc));
	return payloads.ms_entries == count ? IDEM_OK
	                                    : wrong(census, "the file has leftover responses that "
	                                                    "no key refers to");
}

int
idem_lmdb_verify(struct idem_store *base, void (*told)(void *told_data, uint64_t done, uint64_t total),
                 void *told_data, char *buf, size_t cap)
{
	struct lmdb_store *store = idem_lmdb_downcast(base);
	struct census census = {.buf = buf, .cap = cap};
	int rc;

	if (store == NULL)
		return idem_say(buf, cap, IDEM_E_INVALID, "not an LMDB store");
	census.env = store->env;
	do {
		rc = idem_lmdb_read(store, check_cells, &census);
		/* Between two transactions: it may write to a terminal that is stopped. */
		if (rc == IDEM_OK && told != NULL)
			told(told_data, census.done, census.total);
	} while (rc == IDEM_OK && !census.end);
	if (rc == IDEM_OK)
		rc = idem_lmdb_read(store, check_counts, &census);
	if (rc == IDEM_LMDB_ASK_WRITER)
		rc = IDEM_E_UNAVAILABLE;
	if (rc != IDEM_OK && !census.said)
		rc = idem_say(buf, cap, rc, "%s: %s", store->env->path, idem_strerror(rc));
	return rc;
}
