/* Prints the table of "idem list".  It can mark the labels that several callers share. */
#ifndef IDEM_CLI_KEY_TABLE_H
#define IDEM_CLI_KEY_TABLE_H

#include <idem/idem.h>

struct key_row;

/* Set "columns" and "marks_labels", and zero the other members. */
struct key_table {
	unsigned columns; /* the same flags as for show_heading() */
	/* Mark labels that several scopes share.  Rows are then buffered, and sorted by label. */
	bool marks_labels;

	struct key_row *rows;
	size_t count, capacity;
	bool has_overflowed;
};

/* Both return false if memory is short or stdout fails.  Flushing prints and frees the held rows. */
bool key_table_add(struct key_table *table, const struct idem_id *id, const struct idem_cell *cell);
bool key_table_flush(struct key_table *table);

#endif
