/*
 * Finds the cells that have changed since the previous scan.  It keeps one hash table for the previous scan,
 * and one for the current scan.
 */
#include "client/changes.h"

#include <stdlib.h>
#include <string.h>

#include "io/show.h"

#define CAP_MIN 1024

struct change_entry {
	struct idem_id id;
	struct idem_tag tag;
	const char *state; /* NULL if this slot of the table is free */
};

/* An id is a digest: any part of it is as good as a hash. */
static struct change_entry *
place_of(const struct change_table *table, const struct idem_id *id)
{
	size_t at;

	if (table->cap == 0)
		return NULL;
	memcpy(&at, id->b + IDEM_ID_LEN / 2, sizeof at);
	for (at %= table->cap; table->places[at].state != NULL; at = (at + 1) % table->cap)
		if (memcmp(&table->places[at].id, id, sizeof *id) == 0)
			break;
	return &table->places[at];
}

/* Grows the table when it is half full. */
static bool
make_room(struct change_table *table)
{
	struct change_table more = {.count = table->count, .cap = 2 * table->cap + CAP_MIN};

	if (2 * table->count < table->cap)
		return true;
	more.places = calloc(more.cap, sizeof *more.places);
	if (more.places == NULL)
		return false;
	for (size_t i = 0; i < table->cap; i++)
		if (table->places[i].state != NULL)
			*place_of(&more, &table->places[i].id) = table->places[i];
	free(table->places);
	*table = more;
	return true;
}

void
changes_begin(struct changes *changes)
{
	free(changes->last.places);
	changes->last = changes->now;
	changes->now = (struct change_table){0};
}

static bool
is_as_it_was(const struct change_entry *entry, const struct idem_cell *cell)
{
	return entry != NULL && entry->state != NULL && strcmp(entry->state, idem_cell_state(cell)) == 0 &&
	       idem_tag_same_owner(&entry->tag, &cell->tag);
}

bool
changes_note(struct changes *changes, const struct idem_id *id, const struct idem_cell *cell, bool *ret_news)
{
	struct change_entry *place;

	if (!make_room(&changes->now))
		return false;
	place = place_of(&changes->now, id);
	*ret_news = !is_as_it_was(place->state != NULL ? place : place_of(&changes->last, id), cell);
	changes->now.count += place->state == NULL;
	*place = (struct change_entry){*id, cell->tag, idem_cell_state(cell)};
	return true;
}

void
changes_free(struct changes *changes)
{
	free(changes->last.places);
	free(changes->now.places);
	*changes = (struct changes){0};
}
