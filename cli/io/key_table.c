/* Prints the table of "idem list".  It can mark the labels that several callers share. */
#include "io/key_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/grow.h"
#include "io/message.h"
#include "io/show.h"

#define HELD_MAX 10000

struct key_row {
	struct idem_id id;
	struct idem_cell cell;
	void *payload; /* the copy that the cell points to */
	uint64_t read_ms;
};

static int
compare_labels(const void *first, const void *second)
{
	struct idem_bytes a = idem_cell_label(&((const struct key_row *)first)->cell);
	struct idem_bytes b = idem_cell_label(&((const struct key_row *)second)->cell);
	size_t len = a.len < b.len ? a.len : b.len;
	int order = len > 0 ? memcmp(a.data, b.data, len) : 0;

	return order != 0 ? order : (int)a.len - (int)b.len;
}

/*
 * Tells whether these rows, which all have the same label, belong to several scopes.  The first half of an id
 * is its scope.
 */
static bool
is_shared(const struct key_row *rows, size_t count)
{
	if (idem_cell_label(&rows->cell).len == 0 || idem_cell_hides_label(&rows->cell))
		return false;
	for (size_t i = 1; i < count; i++)
		if (memcmp(rows[i].id.b, rows->id.b, IDEM_ID_LEN / 2) != 0)
			return true;
	return false;
}

bool
key_table_flush(struct key_table *table)
{
	struct key_row *rows = table->rows;
	bool good = true;

	if (table->count > 0)
		qsort(rows, table->count, sizeof *rows, compare_labels);
	for (size_t start = 0, end = 0; start < table->count; start = end) {
		unsigned columns = table->columns;

		while (end < table->count && compare_labels(&rows[start], &rows[end]) == 0)
			end++;
		if (is_shared(&rows[start], end - start))
			columns |= SHOW_SHARED;
		for (size_t i = start; i < end; i++) {
			good = good && show_row(&rows[i].id, &rows[i].cell, rows[i].read_ms, columns);
			free(rows[i].payload);
		}
	}
	free(rows);
	table->rows = NULL;
	table->count = table->capacity = 0;
	return good;
}

static bool
hold(struct key_table *table, const struct idem_id *id, const struct idem_cell *cell)
{
	struct key_row *rows = idem_grow(table->rows, &table->capacity, table->count + 1, sizeof *rows);
	struct key_row row = {*id, *cell, NULL, idem_unix_ms()};

	if (rows == NULL)
		return false;
	table->rows = rows;
	if (cell->payload.len > 0) {
		row.payload = malloc(cell->payload.len);
		if (row.payload == NULL)
			return false;
		row.cell.payload.data = memcpy(row.payload, cell->payload.data, cell->payload.len);
	}
	rows[table->count++] = row;
	return true;
}

bool
key_table_add(struct key_table *table, const struct idem_id *id, const struct idem_cell *cell)
{
	if (!table->marks_labels)
		return show_row(id, cell, idem_unix_ms(), table->columns);
	if (table->count == HELD_MAX) {
		table->has_overflowed = true;
		if (!key_table_flush(table))
			return false;
	}
	if (hold(table, id, cell))
		return true;
	say("out of memory");
	return false;
}
