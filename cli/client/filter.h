/* Which of the keys of a store. */
#ifndef IDEM_CLI_FILTER_H
#define IDEM_CLI_FILTER_H

#include "client/client.h"

/* Zeroed, it takes every key. */
struct filter {
	const char *state;
	uint64_t older_ms;
	const char *label; /* NULL: whatever it is */
	uint8_t prefix[IDEM_ID_LEN];
	size_t prefix_len;
};

bool filter_takes(const struct filter *filter, const struct idem_id *id, const struct idem_cell *cell);

/*
 * How many keys it takes, for a bar: 0 where nobody sees one, for that is not worth a look at every key.
 * IDEM_OK, or what went wrong, which was said.
 */
int filter_count(const struct filter *filter, struct client *client, uint64_t *ret_count);

#endif
