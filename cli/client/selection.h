/*
 * Collects the keys that a scan has selected, each with the version that the scan saw, and can delete them.
 */
#ifndef IDEM_CLI_SELECTION_H
#define IDEM_CLI_SELECTION_H

#include "admin/describe.h"
#include "client/batch.h"

struct selected {
	char cause[IDEM_CAUSE_SIZE]; /* empty unless the key is in doubt */
	struct idem_id id;
	struct idem_tag tag;
	bool is_deleted;
};

/* Returns false, and says why, if memory is short. */
bool selection_add(struct batch_list *keys, const struct idem_id *id, const struct idem_cell *cell);

/* Sorts the keys by cause, and drops those that the scan has shown twice. */
void selection_sort(struct batch_list *keys);

/*
 * Counts the keys that have the same cause as the key at index "first", starting there.  The keys must be
 * sorted.
 */
size_t selection_count_cause(const struct batch_list *keys, size_t first);

/*
 * Deletes the keys that have not changed since the scan.  "done" is the progress bar's label.  Returns an
 * exit code.  Sets *ret_count to the number deleted, even after an error.
 */
int selection_delete(struct batch_list *keys, struct client *client, const char *done, size_t *ret_count);

#endif
