/*
 * idem/open.h - opens a store by its URI, for programs that let their users choose the store.
 *
 *   lmdb:DIRECTORY[?size=SIZE&sync=full|completion|process]             see idem/lmdb.h
 *   redis://, rediss://, redis+sentinel://, redis+cluster://, unix:     see idem/redis.h for all schemes
 *   postgres://, postgresql://                                          see idem/postgres.h
 *
 * nginx and the idem command read the same URIs.  "memory:" is refused here, because a memory store needs a
 * region: use idem_open() (idem/call.h), which creates one, or idem/memory.h.
 *
 * SIZE is from 1m to 16t, written as for idem_size_parse().  Without it, or with 0, an LMDB store keeps its
 * size, and a new one gets IDEM_LMDB_DEFAULT_BYTES.
 *
 * Every URI may also have these options:
 *
 *   timeout=TIME    overrides timeout_ms.  TIME is from 1ms to 60s, written as in nginx: "300ms", "2s",
 *                   "1s500ms" or "1m".  A number without a unit means seconds.
 *   key_file=FILE   encrypts the records with the keys in FILE (idem/encryption.h).  The file is read once,
 *                   when the store is opened.
 *
 * If size, sync or timeout is repeated, the last value applies.  These options, FILE and DIRECTORY are not
 * percent-decoded.  A relative path starts at the working directory of the call, even after a later chdir().
 *
 * Any thread may call these functions.  An open store belongs to the thread of its loop.
 */
#ifndef IDEM_OPEN_H
#define IDEM_OPEN_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Set uri and loop.  The other members may be zero. */
struct idem_store_options {
	const char *uri;        /* read only during the call */
	struct idem_loop *loop; /* required, except by idem_store_check() */

	/* The limit for an operation on a server.  0 selects the store's default.  LMDB ignores it. */
	uint64_t timeout_ms;

	/* Receives the store's reports, as its own header describes.  May be NULL. */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;
};

/*
 * Opens the store that the URI names.  The caller closes it with idem_store_close().
 *
 * Returns IDEM_OK; IDEM_E_INVALID if uri or loop is NULL, or if the scheme or an option is wrong;
 * IDEM_E_NOMEM; or an error of idem_keyring_read(), idem_store_encrypt() or the store's own open function.
 * why receives one sentence with the cause and the fix, or "".  It is cut to cap bytes, including the NUL.
 */
IDEM_API int idem_store_open(const struct idem_store_options *options, struct idem_store **ret_store,
                             char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Checks the URI and the timeout, and reads the key, password and TLS files that the URI names.  It creates
 * nothing and connects to nothing, and does not look at an LMDB directory: see idem_lmdb_check().  It needs
 * no loop, and otherwise returns as idem_store_open() does.
 */
IDEM_API int idem_store_check(const struct idem_store_options *options, char *why,
                              size_t cap) IDEM_MUST_CHECK;

/*
 * Parses the len bytes of text as a size in bytes, such as "512", "64k", "16m", "1g" or "2t".  The units are
 * powers of 1024, in either letter case.  Returns false if the text is not a size, or if a size_t cannot hold
 * it.
 */
IDEM_API bool idem_size_parse(const char *text, size_t len, size_t *ret_size) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
