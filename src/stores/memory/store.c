/* The memory store: one compare-and-swap under a shard's lock. */
#include <stdlib.h>
#include <string.h>

#include "../rules.h"
#include "layout.h"

/* How many lines of buckets are swept, and cells removed: for each new cell, and in one step of a search. */
#define SWEEP_LINES 1
#define SWEEP_CELLS 4
#define STEP_LINES 64
#define STEP_CELLS 256

/* A search of the whole region that found no room is repeated after a millisecond for each of these bytes. */
#define SEARCH_BYTES_PER_MS ((size_t)16 << 20)

static const struct idem_store_ops memory_ops;

struct memory_store *
idem_memory_downcast(struct idem_store *base)
{
	return base->ops == &memory_ops ? (struct memory_store *)base : NULL;
}

static int
leave(struct memory_store *store, struct shard *shard)
{
	int rc = idem_memory_tidy(store, shard);

	idem_memory_unlock(&shard->lock);
	return rc;
}

/* ---- conflict ---- */

static int
show_payload(struct memory_store *store, struct idem_io *io, const struct second_half *second)
{
	uint8_t *copy;

	if (second->payload_len == 0)
		return IDEM_OK;
	copy = malloc(second->payload_len);
	if (copy == NULL)
		return IDEM_E_NOMEM;
	idem_memory_copy(store, second->next, copy, second->payload_len);
	io->store_data = copy;
	io->seen.payload = (struct idem_bytes){copy, second->payload_len};
	return IDEM_OK;
}

static int
show(struct memory_store *store, struct idem_io *io, uint32_t number, uint64_t now_ms)
{
	const struct first_half *first;

	memset(&io->seen, 0, sizeof io->seen);
	if (number == 0)
		return IDEM_OK;
	first = &block_at(store, number)->first;
	idem_memory_read_cell(store, first, now_ms, &io->seen);
	if (!idem_rule_may_see_payload(&io->seen.fingerprint, &io->write.fingerprint, io->want_payload))
		return IDEM_OK;
	return show_payload(store, io, &block_at(store, first->second)->second);
}

/* ---- write ---- */

static int
write_cell(struct memory_store *store, const struct place *place, uint32_t number, struct idem_io *io,
           uint64_t now_ms)
{
	uint32_t head = number == 0 ? 2 : 0;
	/* A renewal needs no room: its label stays. */
	bool keep = number != 0 && idem_memory_has_payload(store, number, io->write.payload);
	uint32_t pieces = keep ? 0 : idem_memory_pieces(io->write.payload.len);
	uint32_t chain;
	int rc;

	rc = idem_memory_grab(store, place->shard, head + pieces, number == 0 ? reserve_of(store) : 0);
	if (rc != IDEM_OK)
		return rc;
	chain = place->shard->grabbed;
	for (uint32_t i = 0; i < head; i++)
		chain = block_at(store, chain)->next;
	if (!keep)
		idem_memory_fill(store, chain, io->write.payload);
	idem_memory_write(store, place, number, io, now_ms, keep);
	return IDEM_OK;
}

static int
apply(struct memory_store *store, const struct place *place, uint32_t number, struct idem_io *io,
      uint64_t now_ms)
{
	uint32_t *link;

	if (io->write.state != IDEM_ABSENT)
		return write_cell(store, place, number, io, now_ms);
	if (number != 0) {
		(void)idem_memory_find(store, place, &io->id, &link);
		idem_memory_remove(store, place->shard, link);
	}
	return IDEM_OK;
}

/* The cell that counts: what is over is taken away first. */
static uint32_t
find_live(struct memory_store *store, const struct place *place, const struct idem_id *id, uint64_t now_ms)
{
	uint32_t *link, number = idem_memory_find(store, place, id, &link);

	if (number == 0 || !idem_memory_is_over(&block_at(store, number)->first, now_ms))
		return number;
	idem_memory_remove(store, place->shard, link);
	return 0;
}

static bool
expected(const struct memory_store *store, uint32_t number, const struct idem_tag *expect)
{
	static const struct idem_tag nothing;
	const struct idem_tag *tag = &nothing;

	if (number != 0)
		tag = &block_at(store, block_at(store, number)->first.second)->second.tag;
	return memcmp(tag->b, expect->b, IDEM_TAG_LEN) == 0;
}

static int
swap(struct memory_store *store, const struct place *place, struct idem_io *io)
{
	uint64_t now_ms = idem_memory_read_clock(store);
	uint32_t number = find_live(store, place, &io->id, now_ms);
	int rc;

	if (!expected(store, number, &io->expect))
		return show(store, io, number, now_ms);
	if (number == 0)
		idem_memory_sweep(store, place->shard, now_ms, SWEEP_LINES, SWEEP_CELLS);
	rc = apply(store, place, number, io, now_ms);
	io->applied = rc == IDEM_OK;
	return rc;
}

static bool
fits(const struct memory_store *store, const struct idem_cell *write)
{
	return write->payload.len <= IDEM_PAYLOAD_MAX &&
	       write->payload.len / BLOCK_PAYLOAD < store->region->block_count;
}

static int
swap_in_shard(struct memory_store *store, const struct place *place, struct idem_io *io)
{
	int rc, status = idem_memory_enter(store, place->shard);

	if (status != IDEM_OK)
		return status;
	status = swap(store, place, io);
	rc = leave(store, place->shard);
	return rc != IDEM_OK && status == IDEM_OK && !io->applied ? rc : status;
}

/*
 * One step of a sweep.  What is over, and the shard's stock, go to the pool.  Adds the buckets that are done
 * to *buckets.  *ret_freed: the pool got something.
 */
static int
clear_out(struct memory_store *store, struct shard *shard, uint32_t *buckets, bool *ret_freed)
{
	int rc = idem_memory_enter(store, shard);

	if (rc != IDEM_OK)
		return rc;
	*buckets += idem_memory_sweep(store, shard, idem_memory_read_clock(store), STEP_LINES, STEP_CELLS);
	*ret_freed = shard->garbage != 0 || shard->stock_count != 0;
	if (*ret_freed)
		rc = idem_memory_give_back(store, shard);
	idem_memory_unlock(&shard->lock);
	return rc;
}

/*
 * Sweeps at least so many buckets of each shard, one lock at a time, until the write has room.  It is also
 * tried at the end: the failed write's own sweep, or another process, may have freed the room.
 */
static void
search_room(struct memory_store *store, const struct place *place, struct idem_io *io, uint32_t buckets)
{
	size_t own = (size_t)(place->shard - store->region->shards);

	for (size_t i = 0; i < SHARD_COUNT; i++) {
		struct shard *shard = &store->region->shards[(own + i) % SHARD_COUNT];
		uint32_t done = 0;
		bool freed;

		while (io->status == IDEM_E_FULL && done < buckets &&
		       clear_out(store, shard, &done, &freed) == IDEM_OK)
			if (freed)
				io->status = swap_in_shard(store, place, io);
	}
	if (io->status == IDEM_E_FULL)
		io->status = swap_in_shard(store, place, io);
}

/* A few large cells may hold the room, anywhere.  A store that is really full must not search at each write.
 */
static void
find_room(struct memory_store *store, const struct place *place, struct idem_io *io)
{
	uint64_t now_ms = idem_memory_read_clock(store);

	search_room(store, place, io, 1);
	if (io->status != IDEM_E_FULL || now_ms < store->next_search_ms)
		return;
	search_room(store, place, io, store->region->buckets_per_shard);
	if (io->status == IDEM_E_FULL)
		store->next_search_ms =
			idem_memory_read_clock(store) + store->region->len / SEARCH_BYTES_PER_MS;
}

static int
memory_cas(struct idem_store *base, struct idem_io *io)
{
	struct memory_store *store = (struct memory_store *)base;
	struct place place = idem_memory_place(store, &io->id);

	io->applied = false;
	io->store_data = NULL;
	if (io->write.lease_ms > UINT32_MAX) {
		io->status = IDEM_E_INVALID;
		return IDEM_OK;
	}
	if (!fits(store, &io->write)) {
		io->status = IDEM_E_FULL;
		return IDEM_OK;
	}
	io->status = swap_in_shard(store, &place, io);
	if (io->status == IDEM_E_FULL)
		find_room(store, &place, io);
	if (io->applied && idem_rule_is_news(&io->write, &io->expect))
		idem_wake_ring_from(&store->wake, &io->id);
	return IDEM_OK;
}

static void
memory_prefetch(struct idem_store *base, const struct idem_id *id)
{
	struct memory_store *store = (struct memory_store *)base;
	struct place place = idem_memory_place(store, id);

	__builtin_prefetch(place.bucket, /* for writing */ 1);
	__builtin_prefetch(place.shard, 1);
}

static int
memory_watch(struct idem_store *base, struct idem_watch *watch)
{
	struct memory_store *store = (struct memory_store *)base;

	return idem_wake_watch(&store->wake, watch);
}

static void
memory_unwatch(struct idem_store *base, struct idem_watch *watch)
{
	struct memory_store *store = (struct memory_store *)base;

	idem_wake_unwatch(&store->wake, watch);
}

static void
memory_close(struct idem_store *base)
{
	struct memory_store *store = (struct memory_store *)base;

	idem_wake_close(&store->wake);
	free(store);
}

static const struct idem_store_ops memory_ops = {
	.name = "memory",
	.cas = memory_cas,
	.release = idem_release_payload,
	.prefetch = memory_prefetch,
	.watch = memory_watch,
	.unwatch = memory_unwatch,
	.close = memory_close,
	.scan = idem_memory_scan,
	.scan_cancel = idem_memory_scan_cancel,
};

int
idem_memory_open(const struct idem_memory_options *options, struct idem_store **ret_store)
{
	struct region *region = options->region;
	struct memory_store *store;
	int rc = idem_memory_check(region, options->len);

	if (rc != IDEM_OK)
		return rc;
	store = calloc(1, sizeof *store);
	if (store == NULL)
		return IDEM_E_NOMEM;
	store->base.ops = &memory_ops;
	store->region = region;
	store->buckets = (struct bucket *)(void *)((char *)region + region->buckets_at);
	store->blocks = (union block *)(void *)((char *)region + region->blocks_at);
	store->options = *options;
	idem_wake_init(&store->wake, &region->board, options->loop);
	*ret_store = &store->base;
	return IDEM_OK;
}

int
idem_memory_usage(struct idem_store *base, struct idem_memory_usage *ret_usage)
{
	struct memory_store *store = idem_memory_downcast(base);
	struct idem_memory_usage usage = {0};
	struct pool *pool;
	bool died;
	int rc = IDEM_OK;

	if (store == NULL)
		return IDEM_E_INVALID;
	for (unsigned i = 0; i < SHARD_COUNT && rc == IDEM_OK; i++) {
		struct shard *shard = &store->region->shards[i];

		rc = idem_memory_enter(store, shard);
		if (rc != IDEM_OK)
			break;
		usage.cells += shard->cells;
		idem_memory_unlock(&shard->lock);
	}
	if (rc != IDEM_OK)
		return rc;
	pool = &store->region->pool;
	rc = idem_memory_lock(store, &pool->lock, &died);
	if (rc != IDEM_OK)
		return rc;
	usage.bytes_total = store->region->block_count * BLOCK_BYTES;
	usage.bytes_used = (uint64_t)(pool->fresh - 1 - pool->free_count) * BLOCK_BYTES;
	idem_memory_unlock(&pool->lock);
	*ret_usage = usage;
	return IDEM_OK;
}

int
idem_memory_expire(struct idem_store *base, bool *ret_more)
{
	struct memory_store *store = idem_memory_downcast(base);
	bool freed;
	int rc;

	if (store == NULL)
		return IDEM_E_INVALID;
	rc = clear_out(store, &store->region->shards[store->expiry_shard], &store->expiry_buckets, &freed);
	if (rc != IDEM_OK)
		return rc;
	if (store->expiry_buckets >= store->region->buckets_per_shard) {
		store->expiry_shard = (store->expiry_shard + 1) % SHARD_COUNT;
		store->expiry_buckets = 0;
		*ret_more = store->expiry_shard != 0;
	} else {
		*ret_more = true;
	}
	return IDEM_OK;
}
