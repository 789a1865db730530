/*
 * Where the cells are: a hash table of their places, in idem.run.
 *
 * Keys come in no order.  A tree of them on the disk would have a page of its own changed by each claim, and
 * two when it is large; so this table is in memory that all processes share, and no fsync ever waits for it.
 * data.mdb has all that it says: after a boot, and whenever the two do not belong together, whoever comes
 * first makes it anew.
 *
 * It may know places that hold nothing any more, but it never lacks one whose cell lives: a place is
 * entered before its transaction commits, and leaves after the cell's removal was committed.  So a process
 * may be killed between any two steps.  What a place leads to is believed only if it has the right id.
 *
 * It grows by one bucket at a time (linear hashing): the new one takes over the half of an older one.  Only
 * who has the turn to write changes anything.  Readers may look at a slot that changes, and then miss what is
 * there: they ask the writer.
 *
 * Doubling ten million entries at once would block the writer for 100 ms.
 */
#define _GNU_SOURCE /* sync_file_range(2) */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "layout.h"

/*
 * Cells for each bucket.  Before its half is taken over, a bucket has up to twice as many: 68 of 120, with a
 * standard deviation of 8, so that practically none is ever full.
 */
#define CELLS_PER_BUCKET 34

/* A cell takes no less of data.mdb. */
#define CELL_BYTES_MIN (sizeof(struct place) + sizeof(struct kept))

/* In such steps the file becomes longer. */
#define STEP_BYTES (128 * sizeof(struct bucket))

/* Behind struct run, at a multiple of any machine's pages. */
#define INDEX_AT ((sizeof(struct run) + 65535) / 65536 * 65536)

/* ---- places ---- */

uint64_t
idem_lmdb_due(const struct place *place)
{
	uint64_t due;

	memcpy(&due, place->b, sizeof due);
	return be64toh(due) >> 16;
}

uint32_t
idem_lmdb_tag(const struct place *place)
{
	uint32_t tag;

	memcpy(&tag, place->b + 12, sizeof tag);
	return be32toh(tag);
}

/* The end of an id is a digest's.  Each of its bits, and of the secret's, has a say in all of the tag's. */
uint32_t
idem_lmdb_tag_of(const struct lmdb_env *env, const struct idem_id *id)
{
	uint64_t mixed;

	memcpy(&mixed, id->b + sizeof id->b - sizeof mixed, sizeof mixed);
	mixed ^= env->secret;
	mixed = (mixed ^ mixed >> 32) * 0xbf58476d1ce4e5b9;
	mixed = (mixed ^ mixed >> 32) * 0x94d049bb133111eb;
	return (uint32_t)(mixed >> 32);
}

/* ---- slots ---- */

static struct place
load(const struct group *group, unsigned slot)
{
	uint64_t time = atomic_load_explicit(&group->times[slot], memory_order_acquire);
	uint32_t rest = atomic_load_explicit(&group->rests[slot], memory_order_relaxed);
	uint32_t tag = atomic_load_explicit(&group->tags[slot], memory_order_relaxed);
	struct place place;

	memcpy(place.b, &time, 8);
	memcpy(place.b + 8, &rest, 4);
	memcpy(place.b + 12, &tag, 4);
	return place;
}

/* Its time comes last: until then the slot is free. */
static void
store(struct group *group, unsigned slot, const struct place *place)
{
	uint64_t time;
	uint32_t rest, tag;

	memcpy(&time, place->b, 8);
	memcpy(&rest, place->b + 8, 4);
	memcpy(&tag, place->b + 12, 4);
	atomic_store_explicit(&group->tags[slot], tag, memory_order_relaxed);
	atomic_store_explicit(&group->rests[slot], rest, memory_order_relaxed);
	atomic_store_explicit(&group->times[slot], time, memory_order_release);
}

/* After all that makes it superfluous. */
static void
clear(struct group *group, unsigned slot)
{
	atomic_store_explicit(&group->times[slot], 0, memory_order_release);
}

static bool
is_free(const struct group *group, unsigned slot, uint64_t now_ms)
{
	return be64toh(atomic_load_explicit(&group->times[slot], memory_order_relaxed)) >> 16 <= now_ms;
}

/* ---- groups ---- */

/* Buckets are chosen by the other end of the tag. */
static unsigned
home_of(uint32_t tag)
{
	return tag >> 29;
}

/* Is a place in another group than this one, which is its home? */
static bool
has_strangers(const struct bucket *bucket, unsigned home, uint64_t now_ms)
{
	for (unsigned i = 0; i < GROUPS * SLOTS; i++) {
		const struct group *group = &bucket->groups[i / SLOTS];
		struct place place = load(group, i % SLOTS);

		if (i / SLOTS != home && home_of(idem_lmdb_tag(&place)) == home &&
		    idem_lmdb_due(&place) > now_ms)
			return true;
	}
	return false;
}

static bool
enter_group(struct group *group, const struct place *place, uint64_t now_ms)
{
	for (unsigned slot = 0; slot < SLOTS; slot++)
		if (is_free(group, slot, now_ms)) {
			store(group, slot, place);
			return true;
		}
	return false;
}

/* At home, or in the next group that has a free slot. */
static bool
enter(struct bucket *bucket, const struct place *place, uint64_t now_ms)
{
	unsigned home = home_of(idem_lmdb_tag(place));
	_Atomic uint32_t *spilled = &bucket->groups[home].spilled;

	if (enter_group(&bucket->groups[home], place, now_ms)) {
		if (atomic_load(spilled) != 0 && !has_strangers(bucket, home, now_ms))
			atomic_store(spilled, 0);
		return true;
	}
	atomic_store(spilled, 1);
	for (unsigned i = 1; i < GROUPS; i++)
		if (enter_group(&bucket->groups[(home + i) % GROUPS], place, now_ms))
			return true;
	return false;
}

/* The next slot with the tag, whatever its time; NULL: there is none. */
static struct group *
next_slot(struct search *search, unsigned *ret_slot)
{
	unsigned home = home_of(search->tag);
	uint32_t tag = htobe32(search->tag);

	for (; search->bucket != NULL && search->group < GROUPS; search->group++, search->slot = 0) {
		struct group *group = &search->bucket->groups[(home + search->group) % GROUPS];

		if (search->group == 1 && atomic_load(&search->bucket->groups[home].spilled) == 0)
			break;
		for (unsigned slot = search->slot; slot < SLOTS; slot++)
			if (atomic_load_explicit(&group->tags[slot], memory_order_relaxed) == tag) {
				search->slot = slot + 1;
				*ret_slot = slot;
				return group;
			}
	}
	return NULL;
}

/* ---- buckets ---- */

static uint64_t
highest_bit(uint64_t number)
{
	return (uint64_t)1 << (63 - __builtin_clzll(number));
}

/* Of so many buckets, the one for the tag. */
static uint64_t
number_of(uint32_t tag, uint64_t buckets)
{
	uint64_t high = highest_bit(buckets), number = tag & (2 * high - 1);

	return number < buckets ? number : number & (high - 1);
}

/* NULL: this process has not mapped so much of it yet. */
static struct bucket *
bucket_of(const struct lmdb_env *env, uint32_t tag)
{
	uint64_t number = number_of(tag, atomic_load(&env->run->buckets));

	return number < env->buckets_mapped ? &env->buckets[number] : NULL;
}

struct search
idem_lmdb_index_search(const struct lmdb_env *env, uint32_t tag)
{
	return (struct search){.bucket = bucket_of(env, tag), .tag = tag};
}

bool
idem_lmdb_index_next(struct search *search, uint64_t now_ms, struct place *ret_place)
{
	struct group *group;
	unsigned slot;

	do
		group = next_slot(search, &slot);
	while (group != NULL && is_free(group, slot, now_ms));
	if (group != NULL)
		*ret_place = load(group, slot);
	return group != NULL;
}

/* The group that has the place, or NULL. */
static struct group *
find_place(const struct lmdb_env *env, const struct place *place, unsigned *ret_slot)
{
	struct search search = idem_lmdb_index_search(env, idem_lmdb_tag(place));
	struct group *group;

	while ((group = next_slot(&search, ret_slot)) != NULL) {
		struct place other = load(group, *ret_slot);

		if (memcmp(other.b, place->b, sizeof other.b) == 0)
			return group;
	}
	return NULL;
}

bool
idem_lmdb_index_has(const struct lmdb_env *env, const struct place *place)
{
	unsigned slot;

	return find_place(env, place, &slot) != NULL;
}

/* ---- what a transaction changes ---- */

int
idem_lmdb_index_add(struct lmdb_env *env, const struct place *place, uint64_t now_ms)
{
	struct bucket *bucket = bucket_of(env, idem_lmdb_tag(place));

	if (env->added == BATCH_CELLS)
		return MDB_TXN_FULL;
	if (bucket == NULL || !enter(bucket, place, now_ms))
		return MDB_MAP_FULL;
	env->places_added[env->added++] = *place;
	return 0;
}

int
idem_lmdb_index_remove(struct lmdb_env *env, const struct place *place)
{
	if (env->removed == BATCH_CELLS)
		return MDB_TXN_FULL;
	env->places_removed[env->removed++] = *place;
	return 0;
}

static void
leave_out(const struct lmdb_env *env, const struct place *places, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		unsigned slot;
		struct group *group = find_place(env, &places[i], &slot);

		if (group != NULL)
			clear(group, slot);
	}
}

void
idem_lmdb_index_settle(struct lmdb_env *env, enum fate fate)
{
	if (fate == FATE_COMMITTED)
		leave_out(env, env->places_removed, env->removed);
	else if (fate == FATE_UNDONE)
		leave_out(env, env->places_added, env->added);
	env->added = env->removed = 0;
}

/* ---- size ---- */

/* Makes the file long enough for so many buckets.  Some file systems look at all that they are asked for,
 * also if it is there. */
static int
lengthen(const struct lmdb_env *env, uint64_t buckets)
{
	uint64_t *len = &env->run->buckets_len;

	while (*len < buckets * sizeof(struct bucket)) {
		int rc = posix_fallocate(env->run_fd, (off_t)(INDEX_AT + *len), STEP_BYTES);

		if (rc != 0)
			return rc;
		*len += STEP_BYTES;
	}
	return 0;
}

/* Somebody may have been killed while it was filled. */
static void
empty(struct bucket *bucket)
{
	for (unsigned i = 0; i < GROUPS; i++) {
		atomic_store(&bucket->groups[i].spilled, 0);
		for (unsigned slot = 0; slot < SLOTS; slot++)
			clear(&bucket->groups[i], slot);
	}
}

/* The last bucket takes over what belongs to it now.  It has as many slots, so that nothing finds it full. */
static void
split(const struct lmdb_env *env, uint64_t buckets)
{
	uint64_t last = buckets - 1;
	struct bucket *to = &env->buckets[last], *from = &env->buckets[last - highest_bit(last)];
	bool moved[GROUPS * SLOTS];

	empty(to);
	for (unsigned i = 0; i < GROUPS * SLOTS; i++) {
		struct place place = load(&from->groups[i / SLOTS], i % SLOTS);

		moved[i] = number_of(idem_lmdb_tag(&place), buckets) == last && enter(to, &place, 0);
	}
	atomic_store(&env->run->buckets, buckets);
	for (unsigned i = 0; i < GROUPS * SLOTS; i++)
		if (moved[i])
			clear(&from->groups[i / SLOTS], i % SLOTS);
}

void
idem_lmdb_index_grow(const struct lmdb_env *env, uint64_t cells)
{
	uint64_t buckets = atomic_load(&env->run->buckets);

	while (buckets * CELLS_PER_BUCKET < cells && buckets < env->buckets_mapped &&
	       lengthen(env, buckets + 1) == 0)
		split(env, ++buckets);
}

bool
idem_lmdb_index_is_short(const struct lmdb_env *env)
{
	return atomic_load(&env->run->buckets) > env->buckets_mapped;
}

/* Addresses are cheap: there is room for all cells that data.mdb can hold, and the file is as long as needed.
 */
int
idem_lmdb_index_map(struct lmdb_env *env)
{
	uint64_t buckets, there = 2 * atomic_load(&env->run->buckets);
	MDB_envinfo info;
	void *mapped;
	int rc = mdb_env_info(env->mdb, &info);

	if (rc != 0)
		return rc;
	buckets = info.me_mapsize / CELL_BYTES_MIN / CELLS_PER_BUCKET + 2;
	if (buckets < there)
		buckets = there;
	mapped = mmap(NULL, buckets * sizeof(struct bucket), PROT_READ | PROT_WRITE, MAP_SHARED, env->run_fd,
	              INDEX_AT);
	if (mapped == MAP_FAILED)
		return errno;
	idem_lmdb_index_unmap(env);
	env->buckets = mapped;
	env->buckets_mapped = buckets;
	return 0;
}

void
idem_lmdb_index_unmap(struct lmdb_env *env)
{
	if (env->buckets != NULL)
		(void)munmap(env->buckets, env->buckets_mapped * sizeof(struct bucket));
	env->buckets = NULL;
	env->buckets_mapped = 0;
}

/* The file is as long as it says. */
static bool
is_whole(const struct lmdb_env *env)
{
	struct stat st;

	return fstat(env->run_fd, &st) == 0 && (uint64_t)st.st_size >= INDEX_AT + env->run->buckets_len;
}

/*
 * Did the system fail to write pages of it?  When it needs their memory, they come back as they were before.
 * It tells everybody who has the file open, once, at any call that waits for writes; here for those of no
 * page at all.
 */
static bool
was_lost(const struct lmdb_env *env)
{
	return sync_file_range(env->run_fd, (off_t)1 << 42, 1, SYNC_FILE_RANGE_WAIT_BEFORE) == -1 &&
	       (errno == EIO || errno == ENOSPC || errno == EDQUOT);
}

bool
idem_lmdb_index_is_sound(const struct lmdb_env *env)
{
	if (!is_whole(env) || was_lost(env))
		atomic_store(&env->run->index_session, 0);
	return atomic_load(&env->run->index_session) != 0;
}

/* ---- made anew ---- */

void
idem_lmdb_index_forget(struct run *run)
{
	atomic_store(&run->index_session, 0);
	run->buckets_len = 0;
	atomic_store(&run->buckets, 1);
}

/*
 * A session begins whenever somebody comes alone, so that what became of a file and what of its copy have
 * different ones.  Whoever was killed in a commit did not say how it ended: until then nothing leaves the
 * index, so that it does for both.
 */
bool
idem_lmdb_index_is_of(const struct lmdb_env *env, const struct meta *meta)
{
	const struct run *run = env->run;

	return idem_lmdb_index_is_sound(env) && atomic_load(&run->index_session) == meta->session &&
	       (run->index_commit == (uint32_t)meta->commit || run->index_next == meta->commit);
}

void
idem_lmdb_index_committed(struct run *run, uint64_t commit)
{
	run->index_commit = (uint32_t)commit;
}

static int
enter_all(struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms)
{
	struct bucket *bucket;
	struct place place;
	MDB_cursor *cursor;
	MDB_val key, value;
	int rc = mdb_cursor_open(txn, env->cells, &cursor);

	if (rc != 0)
		return rc;
	while ((rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
		if (key.mv_size != sizeof place) {
			rc = MDB_CORRUPTED;
			break;
		}
		memcpy(place.b, key.mv_data, sizeof place.b);
		bucket = bucket_of(env, idem_lmdb_tag(&place));
		if (idem_lmdb_due(&place) > now_ms && (bucket == NULL || !enter(bucket, &place, now_ms))) {
			rc = MDB_MAP_FULL;
			break;
		}
	}
	mdb_cursor_close(cursor);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

static int
build(struct lmdb_env *env, MDB_txn *txn, uint64_t buckets, uint64_t now_ms)
{
	int rc;

	idem_lmdb_index_forget(env->run); /* until this one is committed, it belongs to no file */
	/* Its pages are zero again: free slots. */
	if (ftruncate(env->run_fd, INDEX_AT) == -1)
		return errno;
	rc = lengthen(env, buckets);
	if (rc != 0)
		return rc;
	atomic_store(&env->run->buckets, buckets);
	if (idem_lmdb_index_is_short(env))
		rc = idem_lmdb_index_map(env);
	return rc == 0 ? enter_all(env, txn, now_ms) : rc;
}

int
idem_lmdb_index_rebuild(struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms)
{
	uint64_t buckets;
	MDB_stat cells;
	int rc = mdb_stat(txn, env->cells, &cells);

	if (rc != 0)
		return rc;
	buckets = cells.ms_entries / CELLS_PER_BUCKET + 1;
	/* Cells that meet in one bucket, by chance and too many, are spread by some more. */
	do {
		rc = build(env, txn, buckets, now_ms);
		buckets += buckets / 8 + 1;
	} while (rc == MDB_MAP_FULL && buckets / 8 * CELLS_PER_BUCKET <= cells.ms_entries);
	return rc;
}
