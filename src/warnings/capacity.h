/*
 * Predicts when a store will be full.  The size that a store needs is its rate of growth times the ttl.  The
 * rate is measured in time windows.  The lower of the last two measurements is used, so that one large
 * response does not distort the prediction.
 */
#ifndef IDEM_WARNINGS_CAPACITY_H
#define IDEM_WARNINGS_CAPACITY_H

#include <stdatomic.h>

#include "../engine/pin.h"
#include "../stores/kinds.h"
#include "catalog.h"

/*
 * IDEM_CAPACITY_CHECK_MS is how often a host checks its store.  Growth below 1/IDEM_CAPACITY_SAMPLE of the
 * store's limit counts as noise.
 */
#define IDEM_CAPACITY_CHECK_MS 1000
#define IDEM_CAPACITY_SAMPLE 512

struct idem_writes {
	uint64_t bytes;
	uint64_t byte_seconds; /* the bytes times their ttl */
};

struct idem_growth_window {
	double rate;    /* in bytes per second */
	double needed;  /* the store's size in bytes that this rate requires */
	long length_ms; /* 0: not measured yet */
};

/*
 * The measurements of a store's growth.  The struct starts zeroed, and processes may share it.  Times are on
 * the host's clock, and may wrap around.
 */
struct idem_growth {
	/* when the running measurement began; "writes" and "used_bytes" were read then */
	atomic_ulong began_ms;
	struct idem_writes writes;
	uint64_t used_bytes;

	struct idem_growth_window last, before;
	atomic_ulong filling_warned_ms, too_small_warned_ms;
};

struct idem_capacity {
	/* From the host. */
	enum idem_host host;
	const struct store_kind *kind;
	size_t size;              /* as configured */
	struct store_usage usage; /* must have a limit */

	/* idem_capacity_predict() sets the following members. */
	bool is_filling;
	/* the rate of growth is known, so is_too_small, needed_bytes and full_in_seconds are valid */
	bool is_measured;
	bool is_too_small;
	uint64_t needed_bytes;
	uint64_t full_in_seconds;
	char advice[128]; /* empty unless is_filling or is_too_small is set */
};

/* Returns the space that a stored response or doubt takes, including its key's pin. */
struct idem_writes idem_capacity_weigh(const struct store_kind *kind, struct idem_store *store,
                                       struct idem_bytes payload, enum idem_pin_kind pin, uint64_t ttl_ms);

/*
 * Ends the running measurement of the store's growth, if it has lasted long enough.  "writes" is the total of
 * all writes to the store so far.
 */
void idem_capacity_measure(struct idem_growth *growth, const struct idem_capacity *capacity,
                           struct idem_writes writes, unsigned long now_ms);

/* Fills in the prediction. */
void idem_capacity_predict(const struct idem_growth *growth, struct idem_capacity *capacity);

/*
 * Gets the next warning that is due after a prediction, or returns false if there is none.  Use
 * capacity->advice as the warning's detail.  Each warning is due once an hour, in only one of the processes.
 */
bool idem_capacity_take_warning(struct idem_growth *growth, const struct idem_capacity *capacity,
                                unsigned long now_ms, enum idem_warning *ret_warning,
                                char ret_subject[IDEM_SUBJECT_SIZE]);

/*
 * Returns true at most once in every_ms, and in only one of the processes that share *last_ms.  *last_ms
 * starts as 0.
 */
bool idem_is_due(atomic_ulong *last_ms, unsigned long now_ms, long every_ms);

/* Tells whether the store is large enough for this many bytes of records. */
bool idem_capacity_holds(const struct idem_capacity *capacity, uint64_t bytes);

#endif
