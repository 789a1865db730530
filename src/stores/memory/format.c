/* Making an empty store of a region, and recognising one. */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include <idem/guard.h>

#include "../../base/clock.h"
#include "layout.h"

static uint64_t
round_up(uint64_t value, uint64_t unit)
{
	return (value + unit - 1) / unit * unit;
}

bool
idem_memory_plan(size_t len, struct region *plan)
{
	uint64_t buckets;

	if (len < IDEM_MEMORY_MIN_BYTES || len > (uint64_t)1 << 38)
		return false;
	/* Whole cache lines of buckets for each shard. */
	plan->buckets_per_shard = (uint32_t)round_up(len / BYTES_PER_BUCKET / SHARD_COUNT + 1, 8);
	buckets = (uint64_t)plan->buckets_per_shard * SHARD_COUNT;
	plan->len = len;
	plan->buckets_at = round_up(sizeof(struct region), 64);
	plan->blocks_at = round_up(plan->buckets_at + buckets * sizeof(struct bucket), BLOCK_BYTES);
	plan->block_count = (len - plan->blocks_at) / BLOCK_BYTES;
	return true;
}

#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25 /* Linux 6.1 */
#endif

/* For so long the system may look for them, which on a machine whose memory is in pieces takes time. */
#define HUGE_PAGES_MS 500
#define HUGE_PAGES_AT_ONCE 32

/* For these nobody has to allow them first.  Where there are none, all is as it was. */
void
idem_memory_use_huge_pages(void *region, size_t len)
{
	const size_t step = HUGE_PAGES_AT_ONCE * IDEM_MEMORY_HUGE_PAGE;
	uint64_t until_ms = idem_clock_ms(CLOCK_MONOTONIC) + HUGE_PAGES_MS;

	len -= len % IDEM_MEMORY_HUGE_PAGE;
	for (size_t at = 0; at < len && idem_clock_ms(CLOCK_MONOTONIC) < until_ms; at += step)
		if (madvise((char *)region + at, len - at < step ? len - at : step, MADV_COLLAPSE) == -1 &&
		    (errno == EINVAL || errno == ENOMEM)) /* others may have more luck in the next part */
			break;
}

/* Each claim looks into the table of buckets at random, and where that is large, to translate the address
 * costs more than the look. */
static void
ask_for_huge_table(void *memory, const struct region *region)
{
	size_t len = round_up(region->blocks_at, IDEM_MEMORY_HUGE_PAGE);

	if (len <= region->len)
		idem_memory_use_huge_pages(memory, len);
}

static int
init_locks(struct region *region)
{
	int rc = idem_memory_lock_init(&region->pool.lock);

	for (unsigned i = 0; i < SHARD_COUNT && rc == IDEM_OK; i++)
		rc = idem_memory_lock_init(&region->shards[i].lock);
	return rc;
}

int
idem_memory_format(void *memory, size_t len, struct idem_bytes name)
{
	struct region *region = memory, plan = {0};
	long page = sysconf(_SC_PAGESIZE);
	int rc;

	/* What is refused is not touched: it may be shorter than a header. */
	if (name.len == 0 || name.len >= sizeof region->name || page <= 0 ||
	    (uintptr_t)memory % (uintptr_t)page != 0 || !idem_memory_plan(len, &plan))
		return IDEM_E_INVALID;
	*region = plan;
	memset((char *)memory + region->buckets_at, 0, (size_t)(region->blocks_at - region->buckets_at));
	ask_for_huge_table(memory, region);
	rc = idem_random(NULL, region->board.uuid, sizeof region->board.uuid);
	if (rc == IDEM_OK)
		rc = idem_random(NULL, &region->secret, sizeof region->secret);
	if (rc != IDEM_OK)
		return rc;
	region->secret |= 1; /* odd numbers lose no bit of what they multiply */
	memcpy(region->name, name.data, name.len);
	region->version = IDEM_MEMORY_VERSION;
	region->pool.fresh = 1;
	for (unsigned i = 0; i < SHARD_COUNT; i++) {
		region->shards[i].until = UNTIL_MAX;
		region->shards[i].next_until = UNTIL_MAX;
	}
	rc = init_locks(region);
	if (rc != IDEM_OK)
		return rc;
	/* Last: what is half made is not recognised. */
	memcpy(region->magic, IDEM_MEMORY_MAGIC, sizeof region->magic);
	return IDEM_OK;
}

int
idem_memory_check(const void *memory, size_t len)
{
	const struct region *region = memory;
	struct region plan;

	if (len < sizeof *region || memcmp(region->magic, IDEM_MEMORY_MAGIC, sizeof region->magic) != 0)
		return IDEM_E_CORRUPT;
	if (region->version != IDEM_MEMORY_VERSION)
		return IDEM_E_VERSION;
	if (region->len != len)
		return IDEM_E_INVALID;
	if (!idem_memory_plan(len, &plan) || plan.buckets_per_shard != region->buckets_per_shard ||
	    plan.block_count != region->block_count || plan.buckets_at != region->buckets_at ||
	    plan.blocks_at != region->blocks_at)
		return IDEM_E_CORRUPT;
	return IDEM_OK;
}
