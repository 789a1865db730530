/*
 * Tells a store that its process is shutting down, and is finishing the last requests.  Not part of the
 * library's interface.
 */
#ifndef IDEM_STORES_SERVER_RETIRE_H
#define IDEM_STORES_SERVER_RETIRE_H

#include <idem/store.h>

/*
 * The store keeps working, but leaves maintenance to other processes, and connects to PostgreSQL only while
 * it has something to send.  This function calls no callback.  It does nothing if the store is local or
 * already retired.
 */
void idem_store_retire(struct idem_store *store);

#endif
