/* Estimates how much an LMDB store can hold, so that Idem can warn before the store is full. */
#ifndef IDEM_STORES_LMDB_ESTIMATE_H
#define IDEM_STORES_LMDB_ESTIMATE_H

#include <idem/lmdb.h>

/* A store keeps a sixteenth of its size for the responses of running requests, but no more than this. */
#define LMDB_RESERVE_PAGES_MAX 16384

/*
 * Returns the store's limit in bytes, lowered to what its disk allows.  size is the option that the store was
 * opened with.
 */
uint64_t idem_lmdb_estimate_limit(const char *path, size_t size, const struct idem_lmdb_usage *usage);

/* Returns the bytes of the file that a record with this payload takes. */
size_t idem_lmdb_estimate_footprint(size_t payload_bytes);

#endif
