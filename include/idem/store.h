/*
 * idem/store.h - the contract between the engine and a store.
 *
 * Read this to write a store, or to use one without a guard.  To guard requests, idem/guard.h is enough.
 *
 * A store keeps one cell for each scope and key.  It changes a cell only by compare-and-swap: the write takes
 * effect if the cell still has the expected tag.  Claims, replays, leases and doubt are decided by
 * idem_step() (idem/step.h), so a store need not know the protocol.
 *
 * Every store guarantees:
 *
 *  - cas() is atomic: no other write comes between the comparison of the tag and the write.
 *  - A cell is kept for at least its retain_ms after it was written.  An expired cell counts as absent, even
 *    if its bytes are still there.
 *  - Ages are measured by one clock that all users of the store share.  The clocks of two hosts are never
 *    compared.
 *  - A full store refuses a write with IDEM_E_FULL.  It never evicts a cell that has not expired.
 *  - An error is IDEM_E_INDOUBT if, and only if, the write may have taken effect.
 *  - cas() returns a payload only to a caller that asks for it and has the cell's fingerprint.  A scan shows
 *    the beginning of every payload.
 *
 * A server can still lose cells, for example by its eviction policy or in a failover.  See the header of each
 * store, and idem/condition.h.
 *
 * Threads.  A struct idem_store belongs to one thread, on which all its calls and callbacks happen.  Many
 * stores may be open on the same cells, in other threads, processes or machines.
 */
#ifndef IDEM_STORE_H
#define IDEM_STORE_H

#include <idem/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The lengths of a cell's id, tag and fingerprint, in bytes. */
#define IDEM_ID_LEN 32
#define IDEM_TAG_LEN 16
#define IDEM_FINGERPRINT_LEN 32

/* Every store refuses a longer payload with IDEM_E_FULL.  Some have lower limits. */
#define IDEM_PAYLOAD_MAX ((size_t)1 << 30)

/*
 * Identifies a cell.  The first half is a hash of the scope, and the second a hash of the first half and the
 * key (idem_id_make() in idem/key.h).  A store may use the first half to count or list the cells of a scope.
 * An id that begins with the text "idem pin, no key" is that of a helper cell, which listings should skip.
 */
struct idem_id {
	uint8_t b[IDEM_ID_LEN]; /* two hashes of 16 bytes */
};

/*
 * Identifies one version of a cell, and serves as lock token and fencing token.  Every write has a new tag.
 * In a lock's tag, the first IDEM_TAG_OWNER_LEN bytes identify its owner, one execution, and the rest counts
 * that owner's writes.  Tags start out random, apart from the marks that idem/step.h describes.  All zero
 * means that there is no cell.
 */
struct idem_tag {
	uint8_t b[IDEM_TAG_LEN]; /* the owner, then a counter */
};

/* The number of bytes at the start of a tag that identify its owner. */
#define IDEM_TAG_OWNER_LEN 12

/* Identifies a request: see idem/fingerprint.h. */
struct idem_fingerprint {
	uint8_t b[IDEM_FINGERPRINT_LEN]; /* a SHA-256 hash */
};

/* The state of a key. */
enum idem_state {
	IDEM_ABSENT = 0, /* there is no cell; a write with this state removes it */
	IDEM_LOCKED = 1, /* claimed for an execution */
	IDEM_STORED = 2, /* executed; the payload is its response */
	IDEM_DOUBT = 3,  /* it is unknown whether the request was executed */
};

/* What a store keeps for a key. */
struct idem_cell {
	struct idem_tag tag;                 /* new with every write */
	enum idem_state state;               /* the state of the key */
	uint32_t attempt;                    /* 1, and one more for each further execution */
	uint64_t lease_ms;                   /* LOCKED: the lease, counted from the write */
	uint64_t retain_ms;                  /* the cell expires this long after the write */
	uint64_t age_ms;                     /* read only: time since the cell was written */
	struct idem_fingerprint fingerprint; /* of the request that has the key */

	/* The record of a STORED cell, or else the encoded label or nothing (idem/response.h). */
	struct idem_bytes payload;
};

/* One compare-and-swap.  The caller owns it, and must not move or change it while it is pending. */
struct idem_io {
	/* in */
	struct idem_id id;
	struct idem_tag expect; /* all zero: the cell must be absent */
	struct idem_cell write; /* age_ms is ignored; payload must stay valid */
	bool want_payload;      /* fill in seen.payload after a conflict */
	void (*done)(struct idem_io *io);

	/* out */
	int status;   /* IDEM_OK, or a negative enum idem_status */
	bool applied; /* the write took effect, and seen is undefined */

	/*
	 * The cell that was found instead, if status is IDEM_OK and applied is false.  Its state is
	 * IDEM_ABSENT if there is none.  The payload is filled in only if want_payload is set and
	 * seen.fingerprint equals write.fingerprint, and is valid until release().  The data of an empty
	 * payload is NULL.
	 */
	struct idem_cell seen;

	/* Private to the store, from cas() until release(). */
	void *store_data;
	struct idem_io *next, **link;
};

/*
 * A subscription to the changes of a cell.  The caller owns it, and must not move it between watch() and
 * unwatch().
 */
struct idem_watch {
	struct idem_id id; /* the cell to watch */

	/*
	 * Is called when the cell may have changed.  A renewal of its lock is not a change.  These hints can
	 * be spurious, repeated or lost, so also read the cell periodically.  It is never called from inside
	 * watch() or cas().  It may call cas() and unwatch(), also for other watches.
	 */
	void (*changed)(struct idem_watch *watch);

	/* Private to the store, until unwatch(). */
	void *store_data;
	struct idem_watch *next, **link;
};

#define IDEM_CURSOR_LEN 40    /* the bytes of a scan's cursor */
#define IDEM_SCAN_PAYLOAD 270 /* the bytes of a payload that a scan shows; a label fits */

/*
 * A listing of all cells, page by page, for administration.  No request needs one.  The caller owns it, and
 * must not move or change it while it is pending.
 */
struct idem_scan {
	/* in */

	/*
	 * Is called for each cell that has not expired.  The arguments are valid only during the call.  The
	 * payload is cut to IDEM_SCAN_PAYLOAD bytes: to read all of it, pass the cell's fingerprint to cas().
	 * The callback must not use the store.  It may block, because no lock or transaction is held.
	 */
	void (*found)(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell);

	/*
	 * Optional.  Is called, under the rules of found(), for a cell that cannot be read.  status is
	 * IDEM_E_CORRUPT or IDEM_E_VERSION, and the scan continues.  Only the Redis store calls it: the LMDB
	 * and PostgreSQL stores skip a damaged cell.  A store that cannot continue fails the page.
	 */
	void (*unreadable)(struct idem_scan *scan, const struct idem_id *id, int status);
	void (*done)(struct idem_scan *scan);

	/* in and out: all zero for the first page, then as the last page left it; it may be saved */
	uint8_t cursor[IDEM_CURSOR_LEN];

	/* out */
	int status; /* IDEM_OK, or a negative enum idem_status, which leaves the cursor unchanged */
	bool end;   /* this was the last page */

	/* Private to the store, while the scan is pending. */
	void *store_data;
};

/* An open store of any kind. */
struct idem_store;

/* The functions that a store implements. */
struct idem_store_ops {
	const char *name; /* "memory", "redis", ... */

	/*
	 * Required.  Starts io.  A write with the state IDEM_ABSENT removes the cell.  io->write.payload must
	 * stay valid until io has finished.
	 *
	 * Returns IDEM_OK if io has finished: io->status has the result, which may be an error, and done() is
	 * not called.  Otherwise returns IDEM_PENDING, and calls done() exactly once, never from inside
	 * cas().
	 */
	IDEM_MUST_CHECK int (*cas)(struct idem_store *store, struct idem_io *io);

	/*
	 * Required unless cas() always finishes at once.  Cancels a pending io: done() is not called, and the
	 * io may be reused.  Its write may still take effect.
	 */
	void (*cancel)(struct idem_store *store, struct idem_io *io);

	/*
	 * Required.  Frees seen.payload, if there is one.  Call it once for each finished io, whatever its
	 * status.
	 */
	void (*release)(struct idem_store *store, struct idem_io *io);

	/* Optional.  Announces a likely cas() on this cell, so that the store can load it into a cache. */
	void (*prefetch)(struct idem_store *store, const struct idem_id *id);

	/*
	 * Optional, both or neither.  watch() starts the hints and returns IDEM_OK, or returns an error,
	 * after which unwatch() must not be called.  unwatch() ends them.
	 *
	 * To miss no change, call watch() first, and then read the cell again.  If that cas() finds a lock,
	 * the store sends a hint when the lock ends.
	 */
	IDEM_MUST_CHECK int (*watch)(struct idem_store *store, struct idem_watch *watch);
	void (*unwatch)(struct idem_store *store, struct idem_watch *watch);

	/*
	 * Required.  Frees the store, cancels its pending ios and scans, and ends its watches.  The cells
	 * stay.  Do not call it from done() or changed().
	 */
	void (*close)(struct idem_store *store);

	/*
	 * Optional, together with scan_cancel().  Reads the next page, which may be empty.  Returns IDEM_OK
	 * if the page is finished: scan->status has the result, and done() is not called.  Otherwise returns
	 * IDEM_PENDING, and later calls found() for each cell, and done() exactly once.
	 *
	 * A cell that exists throughout the scan is found at least once.  A cell that is added, changed or
	 * removed meanwhile may be found in any version, or not at all.  The order is undefined.
	 *
	 * If a cursor has become invalid, as after a restart or a failover of Redis, the scan begins again:
	 * the page is empty, is not the last, and leaves the cursor all zero.
	 */
	IDEM_MUST_CHECK int (*scan)(struct idem_store *store, struct idem_scan *scan);
	/* Cancels a pending scan: neither found() nor done() is called again. */
	void (*scan_cancel)(struct idem_store *store, struct idem_scan *scan);
};

/* Each implementation of a store has this as its first member. */
struct idem_store {
	const struct idem_store_ops *ops; /* valid until the store is closed */
};

/* Returns true if the tag is all zero, which means that there is no cell.  Any thread. */
static inline bool
idem_tag_is_zero(const struct idem_tag *tag)
{
	uint8_t all = 0;

	for (size_t i = 0; i < IDEM_TAG_LEN; i++)
		all |= tag->b[i];
	return all == 0;
}

/* Returns true if both tags have the same owner.  Any thread. */
static inline bool
idem_tag_same_owner(const struct idem_tag *a, const struct idem_tag *b)
{
	uint8_t differ = 0;

	for (size_t i = 0; i < IDEM_TAG_OWNER_LEN; i++)
		differ |= a->b[i] ^ b->b[i];
	return differ == 0;
}

/*
 * Calls prefetch(), if the store has it.  Call this as soon as the id is known, so that the cell is loaded
 * while the rest of the request is hashed.
 */
static inline void
idem_store_prefetch(struct idem_store *store, const struct idem_id *id)
{
	if (store->ops->prefetch != NULL)
		store->ops->prefetch(store, id);
}

/* Closes and frees a store: see close().  NULL is allowed. */
static inline void
idem_store_close(struct idem_store *store)
{
	if (store != NULL)
		store->ops->close(store);
}

#ifdef __cplusplus
}
#endif

#endif
