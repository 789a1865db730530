/*
 * idem/memory.h - the memory store, which keeps cells in a region that processes share.
 *
 * Limits:
 *
 *  - The cells are lost when the machine stops, or when the last process releases the region.
 *  - It serves one machine.  Two machines have two stores, so a key that is sent to both is executed twice.
 *  - A full region refuses new keys with IDEM_E_FULL until some expire.  It never drops a live cell.  It
 *    counts as full while a sixteenth is still free, which is kept for the responses of running requests.
 *  - The region is not a file format.  Only an Idem of the same format version on this machine can use it.
 *
 * The region is any memory that all processes map shared: a memfd, a file on tmpfs, or a MAP_ANONYMOUS
 * mapping made before fork().  It holds offsets and no pointers, so each process may map it at another
 * address.
 *
 * The region has many shards, each with a robust, process-shared mutex.  A process may be killed at any time,
 * even while it holds one.  The next process that takes the mutex undoes the unfinished change from a journal
 * in the region.
 *
 * Threads.  Each handle belongs to one thread.  Many handles may be open on one region.
 */
#ifndef IDEM_MEMORY_H
#define IDEM_MEMORY_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The smallest region that can be formatted.  A small record takes about 512 bytes, and a pin 192. */
#define IDEM_MEMORY_MIN_BYTES ((size_t)1 << 20)

/* A large region is faster if its address and its offset in its file are multiples of this. */
#define IDEM_MEMORY_HUGE_PAGE ((size_t)1 << 21)

/* How much memory a region can be given. */
struct idem_memory_room {
	uint64_t bytes_total; /* if no other process used any */
	uint64_t bytes_free;  /* available now */
};

/*
 * Tells how much memory is available: the machine's memory and swap, or the limit of this process's control
 * groups if that is less.  A value is UINT64_MAX if the system does not report it.  Call this before you
 * allocate a region, because a system that runs out of memory kills processes instead of returning an error.
 */
IDEM_API void idem_memory_room(struct idem_memory_room *ret_room);

/*
 * Gives a region huge pages, if it begins at a multiple of IDEM_MEMORY_HUGE_PAGE and the system (Linux 6.1 or
 * newer) has some.  That saves each process a page fault for every few records.  It allocates memory that the
 * region does not have yet, so use it for a fully allocated region.  It stops after about half a second.
 */
IDEM_API void idem_memory_use_huge_pages(void *region, size_t len);

/*
 * Formats a page-aligned region of len bytes as an empty store.  No other process may use the region yet.
 * name has 1 to 63 bytes, and is kept for tools to show.
 *
 * Returns IDEM_OK; IDEM_E_INVALID if len is below IDEM_MEMORY_MIN_BYTES or above 2^38, or if the alignment or
 * the name is wrong; IDEM_E_RANDOM; or IDEM_E_SYSTEM if a mutex cannot be created.
 */
IDEM_API int idem_memory_format(void *region, size_t len, struct idem_bytes name) IDEM_MUST_CHECK;

/*
 * Checks that this version formatted the region, with this length.  It reads only the header, and may be
 * called at any time.
 *
 * Returns IDEM_OK; IDEM_E_CORRUPT if the region is not Idem's or its header is damaged; IDEM_E_VERSION if it
 * has another format version; or IDEM_E_INVALID if it was formatted with another length.
 */
IDEM_API int idem_memory_check(const void *region, size_t len) IDEM_MUST_CHECK;

/* Set region and len.  The other members may be zero. */
struct idem_memory_options {
	void *region; /* formatted, and mapped shared and writable until the store is closed */
	size_t len;   /* the length that it was formatted with */

	/*
	 * Delivers the changes that other processes make.  If it is NULL, idem_store_ops.watch fails with
	 * IDEM_E_INVALID, and waiting duplicates poll.
	 */
	struct idem_loop *loop;

	/* For tests: a clock that all users of the region share.  NULL selects CLOCK_MONOTONIC_COARSE. */
	uint64_t (*clock_ms)(void *clock_data);
	void *clock_data;
};

/*
 * Opens a formatted region.  Returns as idem_memory_check() does, or IDEM_E_NOMEM.
 *
 * cas() always finishes at once.  It holds a mutex for microseconds, and sleeps in the kernel while it waits
 * for one.  The first watch() creates the socket on which other processes announce their changes.
 */
IDEM_API int idem_memory_open(const struct idem_memory_options *options,
                              struct idem_store **ret_store) IDEM_MUST_CHECK;

/* How full a store is. */
struct idem_memory_usage {
	uint64_t cells;       /* includes expired cells that are not yet removed */
	uint64_t bytes_total; /* the part of the region that cells can use */
	uint64_t bytes_used;  /* the part of bytes_total that is in use */
};

/*
 * Reads the usage.  It locks each shard in turn, which is cheap enough for a status page.  Returns IDEM_OK;
 * IDEM_E_INVALID if store is of another kind or encrypts (see idem_store_unwrap()); or IDEM_E_CORRUPT.
 */
IDEM_API int idem_memory_usage(struct idem_store *store, struct idem_memory_usage *ret_usage) IDEM_MUST_CHECK;

/*
 * Removes some expired cells, as one step of a round over the whole region.  A step holds one lock and
 * removes a few hundred cells at most.  *ret_more is false after the last step, and the next call begins a
 * new round.
 *
 * Writes also remove expired cells, but only as they need to.  Run a round now and then, so that
 * idem_memory_usage() reports live cells.  Returns as idem_memory_usage() does.
 */
IDEM_API int idem_memory_expire(struct idem_store *store, bool *ret_more) IDEM_MUST_CHECK;

/*
 * Checks that each block is in exactly one place, that each chain ends, and that each cell is filed under its
 * id and its expiry.  It holds all locks, and so blocks every user of the region: use it only in tests and
 * tools.
 *
 * Returns IDEM_OK; IDEM_E_INVALID as idem_memory_usage() does; IDEM_E_NOMEM; or IDEM_E_CORRUPT.  If a check
 * fails, buf holds one sentence with the cause, cut to cap bytes including the NUL.
 */
IDEM_API int idem_memory_verify(struct idem_store *store, char *buf, size_t cap) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
