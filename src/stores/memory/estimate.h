/* Estimates how much a memory store can hold, so that a host can warn before it is full. */
#ifndef IDEM_STORES_MEMORY_ESTIMATE_H
#define IDEM_STORES_MEMORY_ESTIMATE_H

#include <stddef.h>

/* Returns the bytes that a record takes in blocks of 64: two for the cell, and one for each 60 of payload. */
static inline size_t
idem_memory_estimate_footprint(size_t payload_bytes)
{
	return 64 * (2 + (payload_bytes + 59) / 60);
}

#endif
