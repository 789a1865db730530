/*
 * All cells, bucket by bucket: a page ends with a bucket, and holds the shard's lock for no longer than that.
 *
 * A page is copied and then shown: found() may take long, and others need the lock.
 */
#include <stdlib.h>
#include <string.h>

#include "layout.h"

#define PAGE_BUCKETS 256
#define GROWTH 256

struct copy {
	struct idem_id id;
	struct idem_cell cell; /* payload: its length alone, until it is shown */
	uint8_t payload[IDEM_SCAN_PAYLOAD];
};

struct page {
	struct copy *copies;
	size_t count, cap;
};

static bool
make_room(struct page *page)
{
	size_t cap = page->cap + page->cap / 2 + GROWTH;
	struct copy *more;

	if (page->count < page->cap)
		return true;
	more = realloc(page->copies, cap * sizeof *more);
	if (more == NULL)
		return false;
	page->copies = more;
	page->cap = cap;
	return true;
}

static void
copy_cell(const struct memory_store *store, const struct first_half *first, uint64_t now_ms,
          struct copy *ret_copy)
{
	const struct second_half *second = &block_at(store, first->second)->second;
	size_t len = second->payload_len < sizeof ret_copy->payload ? second->payload_len
	                                                            : sizeof ret_copy->payload;

	idem_memory_read_cell(store, first, now_ms, &ret_copy->cell);
	idem_memory_copy(store, second->next, ret_copy->payload, len);
	ret_copy->id = first->id;
	ret_copy->cell.payload.len = len;
}

static int
copy_bucket(struct memory_store *store, struct page *page, struct shard *shard, uint32_t number)
{
	int rc = idem_memory_enter(store, shard);
	uint64_t now_ms;

	if (rc != IDEM_OK)
		return rc;
	now_ms = idem_memory_read_clock(store);
	for (uint32_t at = bucket_of(store, shard, number)->first; at != 0 && rc == IDEM_OK;) {
		const struct first_half *first = &block_at(store, at)->first;

		if (!idem_memory_is_over(first, now_ms)) {
			rc = make_room(page) ? IDEM_OK : IDEM_E_NOMEM;
			if (rc == IDEM_OK)
				copy_cell(store, first, now_ms, &page->copies[page->count++]);
		}
		at = first->next;
	}
	idem_memory_unlock(&shard->lock);
	return rc;
}

static int
copy_page(struct memory_store *store, struct idem_scan *scan, struct page *page)
{
	uint64_t at, per_shard = store->region->buckets_per_shard, end = per_shard * SHARD_COUNT;

	memcpy(&at, scan->cursor, sizeof at);
	for (int i = 0; i < PAGE_BUCKETS && at < end; i++, at++) {
		int rc = copy_bucket(store, page, &store->region->shards[at / per_shard],
		                     (uint32_t)(at % per_shard));

		if (rc != IDEM_OK)
			return rc;
	}
	memcpy(scan->cursor, &at, sizeof at);
	scan->end = at >= end;
	return IDEM_OK;
}

int
idem_memory_scan(struct idem_store *base, struct idem_scan *scan)
{
	struct page page = {0};

	scan->end = false;
	scan->status = copy_page((struct memory_store *)base, scan, &page);
	for (size_t i = 0; i < page.count; i++) {
		struct copy *copy = &page.copies[i];

		copy->cell.payload.data = copy->cell.payload.len > 0 ? copy->payload : NULL;
		scan->found(scan, &copy->id, &copy->cell);
	}
	free(page.copies);
	return IDEM_OK;
}

void
idem_memory_scan_cancel(struct idem_store *base, struct idem_scan *scan)
{
	(void)base;
	(void)scan; /* none is ever pending */
}
