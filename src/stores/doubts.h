/* Lists a store's keys in doubt without reading all its keys.  Not part of the library's interface. */
#ifndef IDEM_STORES_DOUBTS_H
#define IDEM_STORES_DOUBTS_H

#include <idem/store.h>

/*
 * Sets the cursor to the start of a scan that finds the keys in doubt quickly.  The scan may show other cells
 * too, so check each one.
 *
 * A local store shows all unfinished cells.  A store on a server reads the index of doubts.  If that index
 * cannot be used, a page fails with IDEM_E_INVALID.  In that case, scan all keys, starting from a zeroed
 * cursor.
 */
void idem_scan_select_doubts(struct idem_store *store, struct idem_scan *scan);

/*
 * Returns one sentence that says why the index of doubts cannot be used, or may lack keys, and how to fix
 * that.  Returns NULL if the index was complete when it was last read.  The sentence is static.
 */
const char *idem_doubt_index_advice(struct idem_store *store);

/* Tells whether the index of doubts is unusable because the user lacks rights, which an operator must add. */
bool idem_doubt_index_is_denied(struct idem_store *store);

/* What an open store does for the index of doubts.  Each role after INDEX_WRITER is a writer too. */
enum index_role {
	INDEX_READER,
	/* adds its keys in doubt to the index, and renews a heartbeat there after its first claim */
	INDEX_WRITER,
	/* for the packages: like INDEX_MAINTAINER, but runs fewer full-speed scans of all keys */
	INDEX_KEEPER,
	INDEX_GATEWAY,    /* builds and repairs the index once it has made many claims */
	INDEX_MAINTAINER, /* builds and repairs the index at once, and slowly checks all keys */
};

/*
 * Sets the store's role.  With a role >= INDEX_KEEPER, an LMDB store runs its scans in the background.
 * The memory store ignores the role.
 */
void idem_doubt_index_set_role(struct idem_store *store, enum index_role role);

/*
 * Declares that this process may exit without closing the store.  For its first few claims, the process then
 * removes its heartbeat from the index of doubts whenever it holds no lock.
 */
void idem_doubt_index_expect_exit(struct idem_store *store);

/* For implementations of stores: the last byte of a cursor says what the scan reads. */
#define SCAN_MODE_AT (IDEM_CURSOR_LEN - 1)

enum {
	SCAN_ALL,
	SCAN_DOUBTS,
	/* only for a server store: adds all locks and doubts to the index, and never calls found() */
	SCAN_SEARCH,
};

/* The bits of this byte of a cursor say what a store on a server may leave out of the page. */
#define SCAN_SKIPS_AT (SCAN_MODE_AT - 1)

enum { SCAN_SKIPS_PINS = 1, SCAN_SKIPS_PAYLOADS = 2 /* of finished keys */ };

#endif
