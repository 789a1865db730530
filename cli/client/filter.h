/* Which of the keys of a store. */
#ifndef IDEM_CLI_FILTER_H
#define IDEM_CLI_FILTER_H

#include "admin/filter.h"
#include "client/client.h"

/* Says once on stderr if encryption hides what the filter asks for. */
bool filter_takes(const struct idem_filter *filter, const struct idem_id *id, const struct idem_cell *cell);
/* Tells whether that has happened. */
bool filter_has_skipped(void);

/*
 * How many keys it takes, for a bar: 0 where nobody sees one, for that is not worth a look at every key.
 * IDEM_OK, or what went wrong, which was said.
 */
int filter_count(const struct idem_filter *filter, struct client *client, uint64_t *ret_count);

#endif
