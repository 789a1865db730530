/*
 * The map of the memory store's region.
 *
 *   region header | shards | buckets | blocks
 *
 * Blocks of 64 bytes are all there is.  A cell is two of them, its first and its second half,
 * and its payload is a chain of others.  Every block begins with the number of
 * the block that follows it in whatever chain it stands: a bucket's cells, a
 * payload, the free list.  Numbers begin at 1; 0 ends a chain.
 *
 * Locks.  Each shard's lock protects its buckets and the cells in them; the pool's lock
 * protects the free list and is taken last.  Both locks are robust, and each has a journal:
 * before anything that can be reached is changed, its old bytes go there.  Whoever
 * finds that a lock's owner has died puts the old bytes back.  At most one of a
 * process' two journals is in use at any time.
 *
 * Blocks on their way between the pool and a shard hang on two words of the
 * shard, grabbed and garbage, so that a death loses none.  A few stay with the
 * shard, in stock, so that its users seldom meet others at the pool.  Their numbers stand in
 * the shard itself: to follow a chain through blocks that nobody has used for long takes a wait for each.
 *
 * A random factor spreads keys over buckets, so clients cannot craft collisions.
 *
 * An undo journal makes crashes safe.  Ordering the writes instead would need a separate proof for every code
 * path.
 *
 * Each of 64 shards has a robust mutex that sleeps.  Uncontended, it costs one atomic operation.  A single
 * spinlock would cost a third of the throughput with two workers.
 *
 * Blocks have one size, a cache line, which prevents fragmentation.
 */
#ifndef IDEM_MEMORY_LAYOUT_H
#define IDEM_MEMORY_LAYOUT_H

#include <pthread.h>
#include <time.h>

#include <idem/memory.h>

#include "../../base/clock.h"
#include "../wake.h"

#define IDEM_MEMORY_MAGIC "idem-mem"
#define IDEM_MEMORY_VERSION 9

#define BLOCK_BYTES 64
#define BLOCK_PAYLOAD (BLOCK_BYTES - sizeof(uint32_t))
#define SHARD_BITS 6
#define SHARD_COUNT (1 << SHARD_BITS)
#define BYTES_PER_BUCKET 512
#define JOURNAL_BYTES 512
#define STOCK_MAX 32 /* blocks, for some requests */

/* Ends of cells are counted in these from the clock's zero; the last one stands for all beyond: 8 years. */
#define UNTIL_UNIT_MS 16000
#define UNTIL_MAX ((1u << 24) - 1)

struct first_half {
	uint32_t next;   /* in its bucket */
	uint32_t second; /* the other half */
	struct idem_id id;
	uint64_t stamp_ms; /* when it was written */
	uint64_t retain_ms;
	uint32_t attempt;
	uint32_t state;
};

struct second_half {
	uint32_t next; /* the payload */
	uint32_t payload_len;
	uint32_t lease_ms; /* LOCKED */
	struct idem_tag tag;
	struct idem_fingerprint fingerprint;
};

struct piece {
	uint32_t next;
	uint8_t bytes[BLOCK_PAYLOAD];
};

union block {
	uint32_t next;
	struct first_half first;
	struct second_half second;
	struct piece piece;
	uint8_t bytes[BLOCK_BYTES];
};

_Static_assert(sizeof(union block) == BLOCK_BYTES, "a block has 64 bytes");

/* Stands behind the bytes that it saves: the journal is read from its end. */
struct saved {
	uint32_t len;
	uint64_t offset;
};

struct lock {
	pthread_mutex_t mutex;
	uint32_t used; /* of the journal: what is there is to be put back */
	uint8_t journal[JOURNAL_BYTES];
};

/*
 * What is known of a bucket's cells without a look at them, so that most new keys
 * and most sweeps touch this line of memory alone.  Both may be too cautious, never wrong.
 */
struct bucket {
	uint32_t first;
	uint32_t until : 24; /* no cell here is over before */
	uint32_t filter : 8; /* a cell whose bit is not set is not here */
};

/* The lock is last in these two, so that what is changed under it lies beside it: processes take it from each
 * other, and each line of memory with it. */

struct shard {
	uint32_t grabbed; /* a chain from the pool, not yet in a cell */
	uint32_t garbage; /* a chain from cells, not yet in the pool */
	uint32_t stock_count;
	_Atomic uint32_t hand; /* the bucket that is swept next */
	/* No cell here is over before, as far as the last round of the hand and later writes tell: may be too
	 * cautious, never wrong.  The second is what the next round will say. */
	uint32_t until, next_until;
	uint32_t cells;
	uint32_t stock[STOCK_MAX]; /* blocks for the next cells; the last one goes first */
	struct lock lock;
} __attribute__((aligned(64)));

struct pool {
	uint32_t free; /* a chain of blocks that were used before */
	uint32_t free_count;
	uint32_t fresh; /* the first block that never was */
	struct lock lock;
} __attribute__((aligned(64)));

struct region {
	char magic[8];
	uint32_t version;
	uint32_t buckets_per_shard;
	uint64_t len;
	uint64_t block_count;
	uint64_t buckets_at, blocks_at; /* offsets */
	uint64_t secret;                /* odd; by it keys are spread over shards and buckets */
	char name[64];
	struct wake_board board;
	struct pool pool;
	struct shard shards[SHARD_COUNT];
};

struct memory_store {
	struct idem_store base;
	struct region *region;
	struct bucket *buckets;
	union block *blocks;
	struct idem_memory_options options;

	bool pool_is_low;        /* it had no more than the reserve when this handle last used it */
	uint64_t next_search_ms; /* until then, a write without room does not search the whole region again */
	unsigned expiry_shard;   /* where idem_memory_expire() is */
	uint32_t expiry_buckets; /* that it has passed in this shard */

	struct wake wake;
};

/* A test build kills the process at the Nth of these. */
#ifdef IDEM_MEMORY_POINTS
void idem_memory_point(void);
#define POINT() idem_memory_point()
#else
#define POINT() ((void)0)
#endif

/* Returns the time of the store, in milliseconds. */
static inline uint64_t
idem_memory_read_clock(const struct memory_store *store)
{
	if (store->options.clock_ms != NULL)
		return store->options.clock_ms(store->options.clock_data);
	/* The coarse clock lags a few milliseconds, equally in all processes, and is four times as fast. */
	return idem_clock_ms(CLOCK_MONOTONIC_COARSE);
}

static inline union block *
block_at(const struct memory_store *store, uint32_t number)
{
	return &store->blocks[number - 1];
}

static inline struct bucket *
bucket_of(const struct memory_store *store, const struct shard *shard, uint32_t number)
{
	size_t index = (size_t)(shard - store->region->shards);

	return &store->buckets[index * store->region->buckets_per_shard + number];
}

/* A new cell is refused while fewer blocks are free: these are for the responses of running requests. */
static inline uint64_t
reserve_of(const struct memory_store *store)
{
	return store->region->block_count / 16;
}

/* Where a cell belongs. */
struct place {
	struct shard *shard;
	struct bucket *bucket;
	uint32_t filter; /* its bit */
};

struct place idem_memory_place(const struct memory_store *store, const struct idem_id *id);

/* format.c */

/* The geometry that a region of len bytes gets; false: it is too small or too large. */
bool idem_memory_plan(size_t len, struct region *plan) IDEM_MUST_CHECK;

/* lock.c */

/* IDEM_OK, or IDEM_E_CORRUPT if the lock is beyond repair.  *ret_died: its owner had died. */
int idem_memory_lock(struct memory_store *store, struct lock *lock, bool *ret_died) IDEM_MUST_CHECK;
void idem_memory_unlock(struct lock *lock);
int idem_memory_lock_init(struct lock *lock) IDEM_MUST_CHECK;

/* Saves len (at most a block) bytes that are about to be changed. */
void idem_memory_save(struct memory_store *store, struct lock *lock, const void *bytes, size_t len);
/* What was changed since the first save stays. */
void idem_memory_commit(struct lock *lock);

/* pool.c: the shard is locked, and its journal empty */

/*
 * Puts a chain of count blocks on shard->grabbed, which is empty: from the stock, or from the pool if spare
 * others are free there.  IDEM_OK, IDEM_E_FULL, IDEM_E_CORRUPT.
 */
int idem_memory_grab(struct memory_store *store, struct shard *shard, uint32_t count,
                     uint64_t spare) IDEM_MUST_CHECK;
/* Gives back all that hangs on the shard's own words. */
int idem_memory_give_back(struct memory_store *store, struct shard *shard) IDEM_MUST_CHECK;
/* Puts what hangs on garbage into the stock, or if that has enough, into the pool. */
int idem_memory_tidy(struct memory_store *store, struct shard *shard) IDEM_MUST_CHECK;

/* cells.c: the shard is locked */

/* The number of the cell's first half, or 0.  *ret_link: the word that holds that number. */
uint32_t idem_memory_find(const struct memory_store *store, const struct place *place,
                          const struct idem_id *id, uint32_t **ret_link);
bool idem_memory_is_over(const struct first_half *cell, uint64_t now_ms);
/* Fills in *ret_seen from a stored cell, without its payload. */
void idem_memory_read_cell(const struct memory_store *store, const struct first_half *first, uint64_t now_ms,
                           struct idem_cell *ret_seen);
/* When a cell is over, as buckets count; never too late. */
uint32_t idem_memory_until(uint64_t stamp_ms, uint64_t retain_ms);
/* Takes the cell out of its bucket and puts its blocks on the shard's garbage. */
void idem_memory_remove(struct memory_store *store, struct shard *shard, uint32_t *link);
/*
 * Writes a cell: a new one if number is 0.  Its blocks hang on shard->grabbed; keep: the payload stays as it
 * is, and there are none.
 */
void idem_memory_write(struct memory_store *store, const struct place *place, uint32_t number,
                       const struct idem_io *io, uint64_t now_ms, bool keep);
/* Is it the payload of that cell already? */
bool idem_memory_has_payload(const struct memory_store *store, uint32_t number, struct idem_bytes payload);
void idem_memory_fill(struct memory_store *store, uint32_t chain, struct idem_bytes payload);
void idem_memory_copy(const struct memory_store *store, uint32_t chain, uint8_t *out, size_t len);
uint32_t idem_memory_pieces(size_t len);

/* sweep.c */

/* Whoever moved the hand has died on the way: it goes everywhere again. */
void idem_memory_forget_ends(struct shard *shard);

/*
 * Removes cells that are over, a few at most; lines: how many groups of eight buckets to look at.  Returns
 * how many buckets are done: all of the shard's if it has nothing that can be over.
 */
uint32_t idem_memory_sweep(struct memory_store *store, struct shard *shard, uint64_t now_ms, unsigned lines,
                           unsigned max_removed);

/* Locks a shard. If the last owner of the lock died, repairs the shard first. */
static inline IDEM_MUST_CHECK int
idem_memory_enter(struct memory_store *store, struct shard *shard)
{
	bool died;
	int rc = idem_memory_lock(store, &shard->lock, &died);

	if (rc != IDEM_OK)
		return rc;
	if (died) {
		idem_memory_forget_ends(shard);
		rc = idem_memory_give_back(store, shard);
	}
	if (rc != IDEM_OK)
		idem_memory_unlock(&shard->lock);
	return rc;
}

/* scan.c */

int idem_memory_scan(struct idem_store *base, struct idem_scan *scan) IDEM_MUST_CHECK;
void idem_memory_scan_cancel(struct idem_store *base, struct idem_scan *scan);

/* store.c */

struct memory_store *idem_memory_downcast(struct idem_store *base);

#endif
