/*
 * LMDB's list of free pages, which is read before LMDB maps a file.  Input: the file, with small pages.  It
 * is whole only if the list has as many pages as are missing, and the list is never read beyond the file.
 */
#include "stores/lmdb/length.c" /* NOLINT(bugprone-suspicious-include) */

#include "fuzz.h"

#define PAGE_BYTES 160

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct file file = {.page_bytes = PAGE_BYTES, .pages = size / PAGE_BYTES};
	const struct head *one, *other;
	uint64_t last_page;
	void *map;

	size -= size % PAGE_BYTES;
	if (size < 2 * PAGE_BYTES)
		return 0;
	file.map = map = exact_copy(data, size);
	one = map;
	other = (const void *)(file.map + PAGE_BYTES);
	last_page = (other->transaction > one->transaction ? other : one)->last_page;
	if (is_whole(&file))
		require(last_page < file.pages + file.beyond);
	else
		require(last_page >= file.pages);
	require(file.visited <= file.pages + 2);
	free(map);
	return 0;
}
