/*
 * Predicts when a store will be full.  A store needs its rate of growth times the ttl.  The rate is measured
 * in windows, and the lower of the last two counts, so that one large response predicts nothing.
 */
#ifndef IDEM_WARNINGS_CAPACITY_H
#define IDEM_WARNINGS_CAPACITY_H

#include <stdatomic.h>

#include "../engine/pin.h"
#include "../stores/kinds.h"
#include "catalog.h"

/* How often a host checks its store, and the fraction of its limit that tells growth from noise. */
#define IDEM_CAPACITY_CHECK_MS 1000
#define IDEM_CAPACITY_SAMPLE 512

struct idem_writes {
	uint64_t bytes;
	uint64_t byte_seconds; /* the bytes times their ttl */
};

struct idem_growth_window {
	double rate;    /* in bytes per second */
	double needed;  /* bytes, at that rate */
	long length_ms; /* 0: not measured yet */
};

/* It starts zeroed, and processes may share it.  Times are on the host's clock, and may wrap around. */
struct idem_growth {
	atomic_ulong began_ms; /* of the open window; the next two were read then */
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
	struct store_usage usage; /* with a limit */

	/* The prediction. */
	bool is_filling;
	bool is_measured; /* the rate is known, and so are the next three */
	bool is_too_small;
	uint64_t needed_bytes;
	uint64_t full_in_seconds;
	char advice[128]; /* empty unless it is filling or too small */
};

/* Returns what a response or a doubt adds to the store, together with its key's pin. */
struct idem_writes idem_capacity_weigh(const struct store_kind *kind, struct idem_store *store,
                                       struct idem_bytes payload, enum idem_pin_kind pin, uint64_t ttl_ms);

/* Ends the open window if it is long enough.  writes is the sum of all so far. */
void idem_capacity_measure(struct idem_growth *growth, const struct idem_capacity *capacity,
                           struct idem_writes writes, unsigned long now_ms);

/* Fills in the prediction. */
void idem_capacity_predict(const struct idem_growth *growth, struct idem_capacity *capacity);

/*
 * Takes the next warning that is due after a prediction, whose advice is the warning's detail.  Each is due
 * once an hour, for one of all processes.  False: there is none.
 */
bool idem_capacity_take_warning(struct idem_growth *growth, const struct idem_capacity *capacity,
                                unsigned long now_ms, enum idem_warning *ret_warning,
                                char ret_subject[IDEM_SUBJECT_SIZE]);

/* Returns true for one of all processes, once in every_ms.  *last_ms starts as 0. */
bool idem_is_due(atomic_ulong *last_ms, unsigned long now_ms, long every_ms);

/* Tells whether the store has room for so many bytes of records. */
bool idem_capacity_holds(const struct idem_capacity *capacity, uint64_t bytes);

#endif
