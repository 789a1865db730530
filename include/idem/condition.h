/*
 * idem/condition.h - signs that a store on a server has lost keys, or may lose them.
 *
 * A request whose key was lost is executed again.  The Redis and PostgreSQL stores describe these conditions
 * to their report() callback.  This header provides them as values, for metrics and alerts.
 */
#ifndef IDEM_CONDITION_H
#define IDEM_CONDITION_H

#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Whether a server evicts keys when it is short of memory.  A cluster has the highest value of its nodes. */
enum idem_eviction {
	IDEM_EVICTION_NEVER = 0,    /* it refuses writes instead */
	IDEM_EVICTION_UNKNOWN = 1,  /* it does not show its policy */
	IDEM_EVICTION_POSSIBLE = 2, /* its policy allows eviction */
};

/* What a store has observed.  Later versions may add values: ignore those that you do not know. */
enum idem_condition {
	/* Redis only: a state, given after each check, every few seconds.  The value is an idem_eviction. */
	IDEM_CONDITION_EVICTION = 0,
	/*
	 * Redis only: a server has evicted keys, Idem's or any other.  The value is their number since the
	 * last check.
	 */
	IDEM_CONDITION_KEYS_EVICTED = 1,
	/* The server has lost data, as after a flush or a restore.  The value is 1. */
	IDEM_CONDITION_DATA_LOST = 2,
	/* The URI now leads to another server, which has its own data.  The value is 1. */
	IDEM_CONDITION_SERVER_CHANGED = 3,
};

/*
 * Sets the callback that receives each condition, with data as its first argument.  NULL removes it.  The
 * callback runs on the store's thread, and must not use the store.  Call this on that thread, and before the
 * loop runs, or you may miss an event.  If the store has already checked its servers' policy, the callback
 * gets that IDEM_CONDITION_EVICTION during this call.  Each open store makes its own checks, so several
 * stores on one server report the same event.
 *
 * Returns IDEM_OK, or IDEM_E_INVALID unless it is a Redis or PostgreSQL store, encrypted or not.
 */
IDEM_API int idem_store_observe(struct idem_store *store,
                                void (*observe)(void *data, enum idem_condition condition, uint64_t value),
                                void *data) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
