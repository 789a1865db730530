/*
 * idem/lmdb.h - the LMDB store, which keeps cells durably in a directory of one machine.
 *
 * Limits:
 *
 *  - It needs one machine and a local file system.  LMDB's locks do not work over NFS.
 *  - Processes that share a directory should share a PID namespace.  LMDB identifies readers by process id,
 *    so a process is refused while a process of another namespace uses the directory with the same id.  To
 *    wake each other they must share a network namespace; otherwise waiting duplicates poll once a second.
 *  - While a directory is in use, a process with another C library or architecture is refused.
 *  - Either all users of a directory open it with IDEM_LMDB_SYNC_PROCESS, or none does.
 *  - LMDB has no checksums.  This store adds one to each cell and each response, so a damaged one gives an
 *    error and is never replayed.  Damage to LMDB's own pages can still lose a key, or crash the process that
 *    reads them.  idem_lmdb_check() opens the files in a child process, and so survives such a crash.
 *  - A store with IDEM_LMDB_SYNC_PROCESS starts empty after a power cut, and reports that.
 *  - The first open after a boot reads all cells to index them, which takes half a second for a million.
 *  - After fork(), the child must open the store again.  It must not use its parent's handle.
 *
 * The directory holds LMDB's data.mdb and lock.mdb, and Idem's idem.run, which needs no backup.
 *
 * Threads.  Each handle belongs to the thread of its loop.  LMDB lets a process open a directory only once,
 * so all handles of a process on one directory share one environment and one writer thread.  That thread
 * commits many queued operations in one transaction.
 *
 * Processes with the same user, IPC namespace, size and sync mode also share their transactions, through up
 * to 17 MB of System V shared memory.  Payloads above 64 kB and IDEM_LMDB_SYNC_PROCESS are excepted.  If a
 * process dies while it writes for others, their operations end with IDEM_E_INDOUBT, which a guard repeats.
 */
#ifndef IDEM_LMDB_H
#define IDEM_LMDB_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The smallest and the largest size of a store, and the size of a new store that is opened with size 0. */
#define IDEM_LMDB_MIN_BYTES ((size_t)1 << 20)
#define IDEM_LMDB_MAX_BYTES ((size_t)1 << 44)
#define IDEM_LMDB_DEFAULT_BYTES ((size_t)1 << 30)

/*
 * A size that follows the disk.  The store grows up to 16 GiB, but beyond IDEM_LMDB_DEFAULT_BYTES only while
 * a fifth of its file system, or 16 GiB if that is less, stays free.  A process that may not map so much gets
 * IDEM_LMDB_DEFAULT_BYTES.  LMDB keeps this value in data.mdb, so the rule also holds for later opens with
 * size 0.
 */
#define IDEM_LMDB_AUTO_BYTES (((size_t)16 << 30) - 65536)

/* When a write is acknowledged.  In every mode, an acknowledged write survives the end of all processes. */
enum idem_lmdb_sync {
	IDEM_LMDB_SYNC_FULL = 0,   /* once it would survive a power cut */
	IDEM_LMDB_SYNC_COMPLETION, /* as above, but sooner for claims, renewals and releases */
	IDEM_LMDB_SYNC_PROCESS,    /* never waits for the disk; a power cut loses every key */
};

/* Set path and loop.  The other members may be zero. */
struct idem_lmdb_options {
	const char *path;         /* a directory, whose parent must exist; read only during the call */
	size_t size;              /* the limit of data.mdb; 0 keeps that of an existing store */
	enum idem_lmdb_sync sync; /* must be the same for all handles of a process on one path */
	struct idem_loop *loop;   /* delivers results and hints; required, except by idem_lmdb_check() */

	/*
	 * Receives one sentence, with the path and the fix, when a problem begins or ends.  It is called at
	 * most once a minute for each kind of problem.  It is also called once if a new store was created,
	 * because the path may be wrong.  It runs on the thread that calls the store or idem_lmdb_check().
	 * May be NULL.
	 */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;

	/*
	 * For tests: a clock that all users of the directory share.  NULL selects CLOCK_BOOTTIME, continued
	 * across reboots.  The time while the machine is off does not count.
	 */
	uint64_t (*clock_ms)(void *clock_data);
	void *clock_data;
};

/*
 * Opens the store, and creates its directory and files if they are missing.  Returns IDEM_OK, or:
 *
 *   IDEM_E_INVALID       no path or loop, a size out of range, or a sync that is unknown or conflicts with
 *                        that of other users
 *   IDEM_E_UNAVAILABLE   wrong permissions, a read-only file system, a missing parent directory, and so on
 *   IDEM_E_FULL          the disk is full
 *   IDEM_E_CORRUPT       the files are not Idem's, or are truncated
 *   IDEM_E_VERSION       the files are of another version of Idem or LMDB, or another platform uses them
 *   IDEM_E_SYSTEM        /proc has no boot id, or no descriptor is left
 *   IDEM_E_NOMEM, IDEM_E_RANDOM
 *
 * why receives one sentence with the path and the fix, or "".  It is cut to cap bytes, including the NUL.
 *
 * cas() finishes at once if committed data gives the result (a replay, a lock or a mismatch), and later if it
 * must write.  It never waits for a write to the disk, but does wait for a page that is not in memory.
 */
IDEM_API int idem_lmdb_open(const struct idem_lmdb_options *options, struct idem_store **ret_store, char *why,
                            size_t cap) IDEM_MUST_CHECK;

/*
 * Checks whether idem_lmdb_open() would succeed, and returns as that does.  It creates what is missing and
 * leaves nothing open, so a parent can call it before it forks its workers.  Unless this process has the
 * directory open already, it opens it in a child process.  Damaged files that crash LMDB then give
 * IDEM_E_CORRUPT.
 */
IDEM_API int idem_lmdb_check(const struct idem_lmdb_options *options, char *why, size_t cap) IDEM_MUST_CHECK;

/* How full a store is. */
struct idem_lmdb_usage {
	uint64_t cells;       /* includes expired cells that are not yet removed */
	uint64_t bytes_total; /* the file's limit; with IDEM_LMDB_AUTO_BYTES, what the disk allows now */
	uint64_t bytes_used;  /* the part of bytes_total that is in use */
	uint64_t bytes_file;  /* the file's length, which includes free pages that will be reused */
};

/*
 * Reads the usage from a snapshot, which is cheap enough for a status page.  Returns IDEM_OK; IDEM_E_INVALID
 * if store is of another kind or encrypts (see idem_store_unwrap()); or an error as idem_lmdb_open() does, if
 * the store cannot be read now.
 */
IDEM_API int idem_lmdb_usage(struct idem_store *store, struct idem_lmdb_usage *ret_usage) IDEM_MUST_CHECK;

/*
 * Reads the whole store, and checks that each key leads to its cell, that each cell leads to its key and its
 * response, and every checksum.  Other users of the store are not blocked.
 *
 * Returns IDEM_OK; IDEM_E_CORRUPT; or an error as idem_lmdb_usage() does.  After an error, buf holds one
 * sentence with the cause, cut to cap bytes including the NUL.
 *
 * told, which may be NULL, is called now and then on the calling thread with the number of keys checked so
 * far.  It may take long, because no transaction is open while it runs.
 */
IDEM_API int idem_lmdb_verify(struct idem_store *store,
                              void (*told)(void *told_data, uint64_t done, uint64_t total), void *told_data,
                              char *buf, size_t cap) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
