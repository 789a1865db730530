/* Cells in their tables: found, written and removed, inside a transaction of the caller's. */
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "../../base/sha256.h"
#include "../../engine/keep.h"
#include "../../engine/pin.h"
#include "../rules.h"
#include "unfinished.h"

/* A place is kept while its cell's end moves by no more than this part of its time: a completion after its
 * claim, a renewal, seldom need another. */
#define SLACK_PART 16

static uint64_t
add(uint64_t a, uint64_t b)
{
	return a + b < a ? UINT64_MAX : a + b;
}

/* ---- sums ---- */

static int
sum(const void *bytes, size_t len, uint8_t ret_sum[SUM_LEN])
{
	struct idem_sha256 sha;
	uint8_t digest[IDEM_SHA256_LEN];

	if (idem_sha256_init(&sha) != IDEM_OK || idem_sha256_add(&sha, bytes, len) != IDEM_OK ||
	    idem_sha256_end(&sha, digest) != IDEM_OK)
		return ENOMEM;
	memcpy(ret_sum, digest, SUM_LEN);
	return 0;
}

static int
check_sum(const void *bytes, size_t len, const uint8_t expected[SUM_LEN])
{
	uint8_t actual[SUM_LEN];
	int rc = sum(bytes, len, actual);

	if (rc == 0 && memcmp(actual, expected, SUM_LEN) != 0)
		rc = MDB_CORRUPTED;
	return rc;
}

int
idem_lmdb_kept_check(const struct kept *kept)
{
	return check_sum(kept, offsetof(struct kept, sum), kept->sum);
}

/* ---- reading ---- */

static MDB_val
place_key(struct place *place)
{
	return (MDB_val){.mv_size = sizeof place->b, .mv_data = place->b};
}

/* A lock lasts as long as a doubt.  Its place is chosen by retain_ms, because most locks become records. */
static uint64_t
keep_ms(const struct kept *kept)
{
	return idem_keep_cell_ms(&(struct idem_cell){.state = (enum idem_state)kept->state,
	                                             .lease_ms = kept->lease_ms,
	                                             .retain_ms = kept->retain_ms});
}

int
idem_lmdb_read_cell(const MDB_val *key, const MDB_val *value, uint64_t now_ms, struct found *ret_found)
{
	struct kept *kept = &ret_found->kept;
	int rc;

	memset(ret_found, 0, sizeof *ret_found);
	if (key->mv_size != sizeof ret_found->place.b)
		return MDB_CORRUPTED;
	memcpy(ret_found->place.b, key->mv_data, sizeof ret_found->place.b);
	if (value->mv_size != sizeof *kept)
		return MDB_CORRUPTED;
	memcpy(kept, value->mv_data, sizeof *kept); /* it may be unaligned there */
	rc = idem_lmdb_kept_check(kept);
	ret_found->there = rc == 0;
	ret_found->live = rc == 0 && !idem_rule_is_over(kept->stamp_ms, keep_ms(kept), now_ms);
	return rc;
}

/* The index may know places that are empty, or another id's. */
static int
look_at(const struct lmdb_env *env, MDB_txn *txn, struct place place, const struct idem_id *id,
        uint64_t now_ms, struct found *ret_found)
{
	MDB_val key = place_key(&place), value;
	int rc = mdb_get(txn, env->cells, &key, &value);

	if (rc == 0)
		rc = idem_lmdb_read_cell(&key, &value, now_ms, ret_found);
	if (rc == 0 && memcmp(ret_found->kept.id.b, id->b, sizeof id->b) != 0)
		rc = MDB_NOTFOUND;
	return rc;
}

int
idem_lmdb_find(const struct lmdb_env *env, MDB_txn *txn, const struct idem_id *id, uint64_t now_ms,
               struct found *ret_found)
{
	struct search search = idem_lmdb_index_search(env, idem_lmdb_tag_of(env, id));
	struct place place;
	bool damaged = false;
	int rc;

	while (idem_lmdb_index_next(&search, now_ms, &place)) {
		rc = look_at(env, txn, place, id, now_ms, ret_found);
		if (rc != MDB_NOTFOUND && rc != MDB_CORRUPTED)
			return rc;
		damaged |= rc == MDB_CORRUPTED;
	}
	memset(ret_found, 0, sizeof *ret_found);
	return damaged ? MDB_CORRUPTED : 0; /* it is most likely this id's */
}

static MDB_val
number_key(uint64_t *number)
{
	return (MDB_val){.mv_size = sizeof *number, .mv_data = number};
}

int
idem_lmdb_payload(const struct lmdb_env *env, MDB_txn *txn, const struct kept *kept, MDB_val *ret_bytes)
{
	uint64_t number = htobe64(kept->payload);
	MDB_val key = number_key(&number);
	int rc;

	*ret_bytes = (MDB_val){0};
	if (kept->payload == 0)
		return kept->payload_len == 0 ? 0 : MDB_CORRUPTED;
	rc = mdb_get(txn, env->payloads, &key, ret_bytes);
	if (rc == MDB_NOTFOUND || (rc == 0 && ret_bytes->mv_size != kept->payload_len))
		return MDB_CORRUPTED;
	return rc != 0 ? rc : check_sum(ret_bytes->mv_data, ret_bytes->mv_size, kept->payload_sum);
}

struct idem_bytes
idem_lmdb_payload_begin(const struct lmdb_env *env, MDB_txn *txn, const struct kept *kept, size_t max)
{
	uint64_t number = htobe64(kept->payload);
	MDB_val key = number_key(&number), bytes;

	if (kept->payload == 0 || mdb_get(txn, env->payloads, &key, &bytes) != 0 || bytes.mv_size == 0)
		return (struct idem_bytes){NULL, 0};
	return (struct idem_bytes){bytes.mv_data, bytes.mv_size < max ? bytes.mv_size : max};
}

int
idem_lmdb_show(const struct lmdb_env *env, MDB_txn *txn, const struct found *found, uint64_t now_ms,
               const struct idem_fingerprint *brought, bool want_payload, struct idem_cell *ret_seen,
               void **ret_payload)
{
	const struct kept *kept = &found->kept;
	MDB_val bytes;
	int rc;

	memset(ret_seen, 0, sizeof *ret_seen);
	*ret_payload = NULL;
	if (!found->live)
		return 0;
	ret_seen->tag = kept->tag;
	ret_seen->state = (enum idem_state)kept->state;
	ret_seen->attempt = kept->attempt;
	ret_seen->lease_ms = kept->lease_ms;
	ret_seen->age_ms = idem_rule_age_ms(kept->stamp_ms, now_ms);
	/* A running lock shows what it was written with, because an inner gateway reads its ttl there. */
	ret_seen->retain_ms = ret_seen->age_ms < kept->lease_ms ? kept->retain_ms : keep_ms(kept);
	ret_seen->fingerprint = kept->fingerprint;
	if (!idem_rule_may_see_payload(&kept->fingerprint, brought, want_payload))
		return 0;
	rc = idem_lmdb_payload(env, txn, kept, &bytes);
	if (rc != 0 || bytes.mv_size == 0)
		return rc;
	*ret_payload = malloc(bytes.mv_size);
	if (*ret_payload == NULL)
		return ENOMEM;
	memcpy(*ret_payload, bytes.mv_data, bytes.mv_size);
	ret_seen->payload = (struct idem_bytes){*ret_payload, bytes.mv_size};
	return 0;
}

/* ---- removing ---- */

/* What is gone already is as good as removed. */
static int
delete_key(MDB_txn *txn, MDB_dbi table, MDB_val key)
{
	int rc = mdb_del(txn, table, &key, NULL);

	return rc == MDB_NOTFOUND ? 0 : rc;
}

static int
remove_payload(const struct lmdb_env *env, MDB_txn *txn, const struct kept *kept)
{
	uint64_t number = htobe64(kept->payload);

	return kept->payload == 0 ? 0 : delete_key(txn, env->payloads, number_key(&number));
}

static int
remove_cell(const struct lmdb_env *env, MDB_txn *txn, const struct found *old)
{
	struct place place = old->place;
	int rc = remove_payload(env, txn, &old->kept);

	return rc == 0 ? delete_key(txn, env->cells, place_key(&place)) : rc;
}

static int
unlist(const struct lmdb_env *env, MDB_txn *txn, const struct found *old)
{
	return old->there && old->kept.state != IDEM_STORED
	               ? idem_lmdb_unfinished_remove(env, txn, &old->place)
	               : 0;
}

int
idem_lmdb_remove(struct lmdb_env *env, MDB_txn *txn, const struct found *old)
{
	int rc = remove_cell(env, txn, old);

	if (rc == 0)
		rc = unlist(env, txn, old);
	return rc == 0 ? idem_lmdb_index_remove(env, &old->place) : rc;
}

/* ---- writing ---- */

/* Keys mostly rise; then pages are filled one after another and not split. */
static int
put_rising(MDB_txn *txn, MDB_dbi table, MDB_val key, MDB_val value)
{
	int rc = mdb_put(txn, table, &key, &value, MDB_APPEND);

	return rc == MDB_KEYEXIST ? mdb_put(txn, table, &key, &value, 0) : rc;
}

/* Is the old cell's payload the new one's too, as a label is through all renewals?  Then it stays where it
 * is. */
static bool
keeps_payload(const struct lmdb_env *env, MDB_txn *txn, const struct found *old, const struct op *op)
{
	MDB_val bytes;

	return old->there && old->kept.payload != 0 && old->kept.payload_len == op->write.payload.len &&
	       idem_lmdb_payload(env, txn, &old->kept, &bytes) == 0 &&
	       memcmp(bytes.mv_data, op->write.payload.data, bytes.mv_size) == 0;
}

static int
put_payload(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct op *op,
            struct kept *kept)
{
	uint64_t number = meta->next_number;
	union {
		const void *ours;
		void *lmdbs; /* who writes nothing there */
	} bytes = {op->write.payload.data};
	MDB_val value = {.mv_size = op->write.payload.len, .mv_data = bytes.lmdbs};
	int rc;

	if (op->write.payload.len == 0)
		return 0;
	kept->payload = number;
	kept->payload_len = (uint32_t)op->write.payload.len;
	rc = sum(op->write.payload.data, op->write.payload.len, kept->payload_sum);
	if (rc != 0)
		return rc;
	meta->next_number++;
	number = htobe64(number);
	return put_rising(txn, env->payloads, number_key(&number), value);
}

static int
change_payload(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct found *old,
               const struct op *op, struct kept *kept)
{
	int rc;

	if (keeps_payload(env, txn, old, op)) {
		kept->payload = old->kept.payload;
		kept->payload_len = old->kept.payload_len;
		memcpy(kept->payload_sum, old->kept.payload_sum, sizeof kept->payload_sum);
		return 0;
	}
	rc = put_payload(env, txn, meta, op, kept);
	return rc == 0 && old->there ? remove_payload(env, txn, &old->kept) : rc;
}

static int
fill(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct found *old,
     const struct op *op, uint64_t now_ms, struct kept *kept)
{
	int rc;

	memset(kept, 0, sizeof *kept);
	kept->id = op->id;
	kept->fingerprint = op->write.fingerprint;
	kept->tag = op->write.tag;
	kept->lease_ms = op->write.state == IDEM_LOCKED ? op->write.lease_ms : 0;
	kept->retain_ms = op->write.retain_ms;
	kept->stamp_ms = now_ms;
	kept->commit = meta->commit;
	kept->attempt = op->write.attempt;
	kept->state = op->write.state;
	rc = change_payload(env, txn, meta, old, op, kept);
	return rc == 0 ? sum(kept, offsetof(struct kept, sum), kept->sum) : rc;
}

static struct place
place_make(uint64_t due_ms, uint64_t number, uint32_t tag)
{
	struct place place;

	due_ms = htobe64((due_ms < PLACE_DUE_MAX ? due_ms : PLACE_DUE_MAX) << 16);
	number = htobe64(number << 16);
	tag = htobe32(tag);
	memcpy(place.b, &due_ms, 6);
	memcpy(place.b + 6, &number, 6);
	memcpy(place.b + 12, &tag, 4);
	return place;
}

static int
put_at_new_place(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t due_ms, uint64_t now_ms,
                 struct kept *kept)
{
	struct place place = place_make(due_ms, meta->next_number++, idem_lmdb_tag_of(env, &kept->id));
	MDB_val value = {.mv_size = sizeof *kept, .mv_data = kept};
	int rc = meta->next_number > PLACE_NUMBER_MAX ? MDB_MAP_FULL : 0;

	if (rc == 0)
		rc = idem_lmdb_index_add(env, &place, now_ms);
	if (rc == 0 && kept->state != IDEM_STORED)
		rc = idem_lmdb_unfinished_add(env, txn, &place);
	return rc == 0 ? put_rising(txn, env->cells, place_key(&place), value) : rc;
}

/* It must not be removed too early; nor, if its claim's lease was long and its own time is short, much too
 * late. */
static bool
may_stay(uint64_t due_ms, uint64_t end_ms, uint64_t retain_ms)
{
	return end_ms <= due_ms && due_ms - end_ms <= retain_ms;
}

/*
 * Pages stay full only while new cells are appended, so a pin must not stand after the claims that follow it.
 * It gets no slack of its own, and a rider is put beside its claim.
 */
static uint64_t
choose_due(const struct op *op, uint64_t now_ms)
{
	uint64_t key_ms = idem_id_is_pin(&op->id) ? op->claim_retain_ms : op->write.retain_ms;
	uint64_t with_slack_ms = add(key_ms, key_ms / SLACK_PART);

	return add(now_ms, with_slack_ms > op->write.retain_ms ? with_slack_ms : op->write.retain_ms);
}

int
idem_lmdb_put(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct found *old,
              const struct op *op, uint64_t now_ms)
{
	uint64_t end_ms = add(now_ms, op->write.retain_ms);
	struct place place = old->place;
	struct kept kept;
	MDB_val key = place_key(&place), value = {.mv_size = sizeof kept, .mv_data = &kept};
	int rc = fill(env, txn, meta, old, op, now_ms, &kept);

	if (rc != 0)
		return rc;
	meta->pins += !old->there && idem_id_is_pin(&op->id);
	if (old->there && may_stay(idem_lmdb_due(&place), end_ms, op->write.retain_ms)) {
		rc = kept.state == IDEM_STORED ? unlist(env, txn, old)
		                               : idem_lmdb_unfinished_add(env, txn, &place);
		return rc == 0 ? mdb_put(txn, env->cells, &key, &value, 0) : rc;
	}
	rc = unlist(env, txn, old);
	if (rc == 0 && old->there)
		rc = delete_key(txn, env->cells, key);
	if (rc == 0 && old->there)
		rc = idem_lmdb_index_remove(env, &old->place);
	if (rc != 0)
		return rc;
	return put_at_new_place(env, txn, meta, choose_due(op, now_ms), now_ms, &kept);
}

/* ---- sweeping ---- */

/*
 * Moves a live lock whose place is due to the end of its time.  Returns MDB_KEYEXIST, and changes nothing, if
 * its id has another cell, which Idem 0.14 may have written after the place was due.
 */
static int
move_lock(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct found *lock, uint64_t now_ms)
{
	struct place place = lock->place;
	struct kept kept = lock->kept;
	struct found other;
	int rc = idem_lmdb_find(env, txn, &kept.id, now_ms, &other);

	if (rc == MDB_CORRUPTED || (rc == 0 && other.there))
		return MDB_KEYEXIST;
	kept.retain_ms = keep_ms(&kept);
	if (rc == 0)
		rc = sum(&kept, offsetof(struct kept, sum), kept.sum);
	if (rc == 0)
		rc = delete_key(txn, env->cells, place_key(&place));
	return rc == 0 ? put_at_new_place(env, txn, meta, add(kept.stamp_ms, kept.retain_ms), now_ms, &kept)
	               : rc;
}

/* An entry in the list of unfinished cells may lead to a cell that is over, gone or damaged. */
static int
move_if_live(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, struct place place, uint64_t now_ms)
{
	MDB_val key = place_key(&place), value;
	struct found found;
	int rc = mdb_get(txn, env->cells, &key, &value);

	if (rc == 0)
		rc = idem_lmdb_read_cell(&key, &value, now_ms, &found);
	if (rc == MDB_NOTFOUND || rc == MDB_CORRUPTED)
		return 0;
	if (rc == 0 && found.live)
		rc = move_lock(env, txn, meta, &found, now_ms);
	return rc == MDB_KEYEXIST ? 0 : rc;
}

int
idem_lmdb_move_due_locks(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms, unsigned max,
                         bool *ret_more)
{
	struct place place = {};
	unsigned count = 0;
	int rc;

	*ret_more = false;
	while ((rc = idem_lmdb_unfinished_next(env, txn, &place, &place)) == 0 &&
	       idem_lmdb_due(&place) <= now_ms) {
		*ret_more = count == max;
		if (*ret_more)
			break;
		rc = move_if_live(env, txn, meta, place, now_ms);
		if (rc != 0)
			return rc;
		count++;
	}
	return rc == 0 || rc == MDB_NOTFOUND ? idem_lmdb_unfinished_sweep(env, txn, now_ms, count) : rc;
}

/* The first cell, if its time is over.  MDB_NOTFOUND: there is none. */
static int
first_due(const struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms, struct found *ret_found)
{
	struct place place;
	MDB_cursor *cursor;
	MDB_val key, value;
	int rc = mdb_cursor_open(txn, env->cells, &cursor);

	if (rc != 0)
		return rc;
	rc = mdb_cursor_get(cursor, &key, &value, MDB_FIRST);
	if (rc == 0 && key.mv_size != sizeof place.b)
		rc = MDB_CORRUPTED;
	if (rc == 0) {
		memcpy(place.b, key.mv_data, sizeof place.b);
		rc = idem_lmdb_due(&place) > now_ms ? MDB_NOTFOUND
		                                    : idem_lmdb_read_cell(&key, &value, now_ms, ret_found);
		if (rc == MDB_CORRUPTED)
			rc = 0;
	}
	mdb_cursor_close(cursor);
	return rc;
}

/* The index needs no word of it: there, a place whose time is over is free. */
int
idem_lmdb_sweep(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms, unsigned max,
                bool *ret_more)
{
	struct found found;
	int rc = 0;

	*ret_more = false;
	for (unsigned i = 0; rc == 0 && i <= max; i++) {
		rc = first_due(env, txn, now_ms, &found);
		if (rc != 0)
			break;
		*ret_more = i == max;
		if (*ret_more)
			break;
		meta->pins -= meta->pins > 0 && found.there && idem_id_is_pin(&found.kept.id);
		/* A damaged one cannot say where its payload is. */
		rc = found.there ? remove_cell(env, txn, &found)
		                 : delete_key(txn, env->cells, place_key(&found.place));
	}
	return rc == MDB_NOTFOUND ? 0 : rc;
}
