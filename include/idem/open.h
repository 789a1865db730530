/*
 * idem/open.h - a store by its URI, for programs that let their users choose one.
 *
 *   lmdb:DIRECTORY[?size=SIZE&sync=full|completion|process]     idem/lmdb.h
 *   redis://..., rediss://..., unix:..., redis+sentinel://..., redis+cluster://...     idem/redis.h
 *   postgres://..., postgresql://...     idem/postgres.h
 *
 * Each may have timeout=TIME among its options, as in nginx' configuration: "300ms", "2s"; it stands for
 * timeout_ms. SIZE is a number of bytes, with k, m or g behind it for 2^10, 2^20 or 2^30 of them.  A memory
 * store has no URI here: it needs a region, which somebody must own (idem/memory.h), or idem_open()
 * (idem/call.h), which makes one.
 *
 * Each may also have key_file=FILE: its records are encrypted with the keys in that file (idem/encryption.h).
 * The file is read once, when the store is opened.
 *
 * A relative path in a URI starts at the working directory of the call, also after a later chdir().
 */
#ifndef IDEM_OPEN_H
#define IDEM_OPEN_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* All zero but uri and loop is a good start. */
struct idem_store_options {
	const char *uri;        /* read during the call only */
	struct idem_loop *loop; /* required, but not by idem_store_check() */

	/* How long an operation on a server may take.  0: the store's own default.  LMDB has none. */
	uint64_t timeout_ms;

	/* As in the header of each store.  May be NULL. */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;
};

/*
 * Opens the store that the URI names.  IDEM_OK; IDEM_E_INVALID (no loop, no such kind of store, an option
 * that it does not have); else as idem_keyring_read() and the store's own function.  why (cap bytes, NUL
 * included) gets one sentence that names what is wrong and the cure, or "".
 */
IDEM_API int idem_store_open(const struct idem_store_options *options, struct idem_store **ret_store,
                             char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Would idem_store_open() take the URI and the timeout?  A loop is not needed.  Reads the key file, but
 * opens, makes and connects to no store.  Errors as there.
 */
IDEM_API int idem_store_check(const struct idem_store_options *options, char *why,
                              size_t cap) IDEM_MUST_CHECK;

/*
 * "512", "64k", "16m", "1g", "2t": so many bytes.  len: of text.  False: it is none, or more than a size_t
 * holds.  Any thread.
 */
IDEM_API bool idem_size_parse(const char *text, size_t len, size_t *ret_size) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
