/*
 * Counts the keys in doubt for a package.  It also logs each doubt that no living process has logged.
 *
 * One of the processes that share a store is the leader.  Only the leader counts, and maintains the index of
 * doubts.  It writes each result into a pin, where the other processes read it.  If that pin grows old, the
 * next process to read it becomes the leader.  Two leaders at a time cost only some repeated work and log
 * lines.
 *
 * A process that has been idle for a while stops all this, if its store can rest: see idem_store_rest().
 */
#ifndef IDEM_HOST_CENSUS_H
#define IDEM_HOST_CENSUS_H

#include "../admin/listing.h"
#include "../stores/recount.h"
#include "driver.h"

#define IDEM_CENSUS_CAUSES 6

/* The last one is "other". */
extern const char *const idem_census_causes[IDEM_CENSUS_CAUSES];

enum idem_census_quality { IDEM_CENSUS_NONE, IDEM_CENSUS_PARTIAL, IDEM_CENSUS_EXACT };

/*
 * The result of a count.  It is stored as the pin's fingerprint, so neither this layout nor
 * idem_census_causes may change.
 */
struct idem_census_result {
	uint32_t quality;
	/*
	 * When the next doubt expires, in Unix time, or UINT32_MAX.  Doubts that count as rollbacks are left
	 * out.
	 */
	uint32_t first_expiry_s;
	uint32_t doubts[IDEM_CENSUS_CAUSES];
};

struct idem_census_ids {
	struct idem_id *all;
	size_t count, capacity;
};

/* Its owner zeroes it, and uses it only on the thread of the driver's loop. */
struct idem_census {
	bool was_used; /* the owner sets this whenever the program uses the store */
	int status;    /* of the last call to the store; the owner sets it for the guards' calls */

	/* The owner may read these. */
	bool is_on;
	struct idem_census_result result;

	/* Private. */
	struct idem_exchange *reporter;
	struct idem_timer timer;
	uint64_t used_ms, pause_ms;
	struct idem_io io;
	struct idem_tag own_tag; /* of the pin, while this process leads */
	bool may_rest, is_leader, is_swapping, has_reported_denial;

	/* The count that is under way. */
	struct idem_listing listing;
	struct idem_census_result tally;
	struct idem_recount recount;
	bool has_met_lock;
	size_t lines;
	/*
	 * The ids of the doubts that have been logged.  "found" is filled by the current count.  "logged" is
	 * from the last complete count, and is sorted.
	 */
	struct idem_census_ids found, logged;
	uint64_t news_ms; /* an earlier leader has logged all doubts older than this */
};

/* Warnings go to the reporter, which needs only a route, and must last until idem_census_stop(). */
void idem_census_start(struct idem_census *census, struct idem_exchange *reporter);

/* Cancels all work, and frees what the census holds.  It need not have been started. */
void idem_census_stop(struct idem_census *census);

/* Returns the number of keys in doubt. */
uint32_t idem_census_sum(const struct idem_census_result *result);

#endif
