/* Lists a store's keys in doubt without reading all its keys.  Not part of the library's interface. */
#ifndef IDEM_STORES_DOUBTS_H
#define IDEM_STORES_DOUBTS_H

#include <idem/store.h>

/*
 * Sets the cursor to the start of a scan that finds the keys in doubt quickly.  It may show other cells too,
 * so check each.  On a server it reads the index of doubts.  If that cannot be used, a page fails with
 * IDEM_E_INVALID: scan all keys then, from a cursor of zeros.
 */
void idem_scan_select_doubts(struct idem_store *store, struct idem_scan *scan);

/*
 * Returns one sentence that says why the index of doubts cannot be used and how to fix that, or NULL.  The
 * store owns it until its next call.
 */
const char *idem_doubt_index_advice(struct idem_store *store);

#endif
