/*
 * Makes room in a buffer or an array.  The function is inline, because the store plugins and the
 * libmicrohttpd adapter need it too, and are linked separately.
 */
#ifndef IDEM_BASE_GROW_H
#define IDEM_BASE_GROW_H

#include <stdint.h>
#include <stdlib.h>

#define IDEM_GROW_MIN_BYTES 512

/*
 * Grows the array items to hold at least count items of size bytes, and returns its address, which may
 * change. *capacity is the number of items that fit, and is 0 if items is NULL.  Growing at least doubles it,
 * so that appending takes linear time.  Returns NULL and changes nothing if memory runs out.
 */
static inline __attribute__((warn_unused_result)) void *
idem_grow(void *items, size_t *capacity, size_t count, size_t size)
{
	size_t more;

	if (items != NULL && count <= *capacity)
		return items;
	if (count > SIZE_MAX / 2 / size)
		return NULL;
	more = *capacity > 0 ? 2 * *capacity : (IDEM_GROW_MIN_BYTES + size - 1) / size;
	if (more < count)
		more = count;
	items = realloc(items, more * size);
	if (items != NULL)
		*capacity = more;
	return items;
}

#endif
