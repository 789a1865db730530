/* What an LMDB store does only for a gateway. */
#ifndef IDEM_STORES_LMDB_GATEWAY_H
#define IDEM_STORES_LMDB_GATEWAY_H

#include <idem/store.h>

/*
 * Makes this store's scans read in the background.  Those scans also repair the list of unfinished cells.
 * Ignores a store of another kind.
 */
void idem_lmdb_serve_gateway(struct idem_store *base);

#endif
