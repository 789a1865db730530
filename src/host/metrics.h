/* Watches a package's store, and describes it for STATS and METRICS. */
#ifndef IDEM_HOST_METRICS_H
#define IDEM_HOST_METRICS_H

#include <jansson.h>

#include "census.h"

#define IDEM_METRICS_BUCKETS 5
#define IDEM_METRICS_LOSSES 3

/* Its owner zeroes it.  The members are private. */
struct idem_metrics {
	const struct idem_driver *driver;
	struct idem_census *census;
	struct idem_guard_meter meter;
	uint64_t operations, failed_operations, operations_us, leases_lost;
	uint64_t buckets[IDEM_METRICS_BUCKETS]; /* operations, by their duration */
	/* for each cause, when the store last lost data, in Unix time */
	uint64_t lost_at_s[IDEM_METRICS_LOSSES];
	uint64_t eviction;
	bool is_full;
};

/*
 * Call this before the driver's first exchange.  All three arguments must outlive the driver's guards and its
 * store.
 */
void idem_metrics_start(struct idem_metrics *metrics, const struct idem_driver *driver,
                        struct idem_census *census);

/*
 * From now on, the metrics also note when the store loses data.  Call this on the thread of the driver's
 * loop.
 */
void idem_metrics_observe_store(struct idem_metrics *metrics);

/* These return the answers to STATS and METRICS, or NULL if memory is short.  They ask the store nothing. */
json_t *idem_metrics_make_stats(const struct idem_metrics *metrics);
json_t *idem_metrics_make_samples(const struct idem_metrics *metrics);

#endif
