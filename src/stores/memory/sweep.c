/*
 * Expiry.  Each new cell moves a hand over a few more buckets, and what is over
 * there is removed, so that the work per request does not grow with what is stored.
 * A bucket knows when its first cell is over; eight of them share a cache line.  A shard knows it of all its
 * cells, so that no line of memory is fetched while there is nothing to find.
 * A look at a bucket also forgets what its filter says of cells that are gone.
 *
 * An expiry list would be another structure to repair after a crash.
 */
#include "layout.h"

#define BUCKETS_PER_LINE 8

/* False: max_removed was reached before the end of the bucket. */
static bool
sweep_bucket(struct memory_store *store, struct shard *shard, struct bucket *bucket, uint64_t now_ms,
             unsigned *removed, unsigned max_removed)
{
	uint32_t *link = &bucket->first;
	uint32_t until = UNTIL_MAX, filter = 0;

	while (*link != 0) {
		struct first_half *cell = &block_at(store, *link)->first;

		if (!idem_memory_is_over(cell, now_ms)) {
			uint32_t cell_until = idem_memory_until(cell->stamp_ms, cell->retain_ms);

			until = cell_until < until ? cell_until : until;
			filter |= idem_memory_place(store, &cell->id).filter;
			link = &cell->next;
			continue;
		}
		if (*removed == max_removed)
			return false;
		(*removed)++;
		idem_memory_remove(store, shard, link);
	}
	bucket->until = until & UNTIL_MAX;
	bucket->filter = filter & 0xff;
	return true;
}

/* What the shard has was seen in the last round, or written since. */
static void
begin_round(struct shard *shard)
{
	shard->until = shard->next_until;
	shard->next_until = UNTIL_MAX;
}

/* Something may be over at once, and still may when this round ends; the one after it has seen all. */
void
idem_memory_forget_ends(struct shard *shard)
{
	shard->until = 0;
	shard->next_until = 0;
}

uint32_t
idem_memory_sweep(struct memory_store *store, struct shard *shard, uint64_t now_ms, unsigned lines,
                  unsigned max_removed)
{
	struct bucket *buckets = bucket_of(store, shard, 0);
	uint32_t count = store->region->buckets_per_shard, now = idem_memory_until(now_ms, 0);
	uint32_t hand = atomic_load_explicit(&shard->hand, memory_order_relaxed);
	unsigned removed = 0;
	uint32_t done = 0;

	if (shard->until > now)
		return count;
	for (; done < lines * BUCKETS_PER_LINE && done < count; done++) {
		struct bucket *bucket = &buckets[hand];

		if (bucket->first != 0 && bucket->until <= now &&
		    !sweep_bucket(store, shard, bucket, now_ms, &removed, max_removed))
			break;
		if (bucket->first != 0 && bucket->until < shard->next_until)
			shard->next_until = bucket->until;
		if (++hand == count) {
			hand = 0;
			begin_round(shard);
		}
	}
	atomic_store_explicit(&shard->hand, hand, memory_order_relaxed);
	/* For the next new cell here. */
	__builtin_prefetch(&buckets[hand], 1);
	return done;
}
