/* Which cells were seen the last time, and so what is new. */
#ifndef IDEM_CLI_CHANGES_H
#define IDEM_CLI_CHANGES_H

#include <idem/idem.h>

struct change_entry;

struct change_table {
	struct change_entry *places;
	size_t count, cap;
};

/* Zeroed at first. */
struct changes {
	struct change_table last, now;
};

/* Another look begins: what the last one did not see is forgotten. */
void changes_begin(struct changes *changes);
/* Is it new, or another state or execution than it was?  A renewed lease is no news.  False: memory is short.
 */
bool changes_note(struct changes *changes, const struct idem_id *id, const struct idem_cell *cell,
                  bool *ret_news);
void changes_free(struct changes *changes);

#endif
