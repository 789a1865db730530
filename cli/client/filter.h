/* Which of the keys of a store. */
#ifndef IDEM_CLI_FILTER_H
#define IDEM_CLI_FILTER_H

#include "commands/command.h"

/* Zeroed at first; then as the arguments say. */
struct filter {
	struct key_arguments scope; /* of it, only the scope */
	const char *state;
	uint64_t older_ms;
	const char *label; /* NULL: whatever it is */
	uint8_t prefix[IDEM_ID_LEN];
	size_t prefix_len;
	bool given; /* something was said */
};

/* As a child whose input is a struct filter. */
extern const struct argp filter_argp;

bool filter_takes(const struct filter *filter, const struct idem_id *id, const struct idem_cell *cell);

/*
 * How many keys it takes, for a bar: 0 where nobody sees one, for that is not worth a look at every key.
 * IDEM_OK, or what went wrong, which was said.
 */
int filter_count(const struct filter *filter, struct client *client, uint64_t *ret_count);

#endif
