/* Estimates how much a memory store can hold, so that Idem can warn before the store is full. */
#ifndef IDEM_STORES_MEMORY_ESTIMATE_H
#define IDEM_STORES_MEMORY_ESTIMATE_H

#include <stddef.h>

/*
 * Returns a record's size in bytes.  It takes two 64-byte blocks for the cell, and one block for each 60
 * bytes of payload.
 */
static inline size_t
idem_memory_estimate_footprint(size_t payload_bytes)
{
	return 64 * (2 + (payload_bytes + 59) / 60);
}

#endif
