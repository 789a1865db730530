/* The keys that a scan has selected, each in the version that it saw. */
#ifndef IDEM_CLI_SELECTION_H
#define IDEM_CLI_SELECTION_H

#include "admin/describe.h"
#include "client/batch.h"

struct selected {
	char cause[IDEM_CAUSE_SIZE]; /* empty unless it is in doubt */
	struct idem_id id;
	struct idem_tag tag;
	bool is_deleted;
};

/* Returns false, and says why, if memory is short. */
bool selection_add(struct batch_list *keys, const struct idem_id *id, const struct idem_cell *cell);

/* Sorts the keys by cause, and drops those that the scan has shown twice. */
void selection_sort(struct batch_list *keys);

/* Counts the sorted keys, from this one on, that have its cause. */
size_t selection_count_cause(const struct batch_list *keys, size_t first);

/* Deletes the unchanged keys.  done names the progress bar.  Returns an exit code, and always the count. */
int selection_delete(struct batch_list *keys, struct client *client, const char *done, size_t *ret_count);

#endif
