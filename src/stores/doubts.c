/* Lists a store's keys in doubt without reading all its keys. */
#include "doubts.h"

#include <string.h>

void
idem_scan_select_doubts(struct idem_store *store, struct idem_scan *scan)
{
	(void)store;
	memset(scan->cursor, 0, sizeof scan->cursor);
}

const char *
idem_doubt_index_advice(struct idem_store *store)
{
	(void)store;
	return NULL;
}
