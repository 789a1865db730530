/*
 * Collects the keys that a scan has selected, each with the version that the scan saw, and can delete them.
 */
#include "client/selection.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/progress.h"

bool
selection_add(struct batch_list *keys, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_doubt doubt = idem_cell_doubt(cell);
	struct selected key = {.id = *id, .tag = cell->tag};

	(void)snprintf(key.cause, sizeof key.cause, "%s", doubt.cause);
	return batch_add(keys, &key, sizeof key);
}

static int
compare(const void *one, const void *other)
{
	return memcmp(one, other, sizeof(struct selected));
}

void
selection_sort(struct batch_list *keys)
{
	struct selected *all = keys->items;
	size_t kept = 1;

	if (keys->count == 0)
		return;
	qsort(all, keys->count, sizeof *all, compare);
	for (size_t i = 1; i < keys->count; i++)
		if (compare(&all[i], &all[kept - 1]) != 0)
			all[kept++] = all[i];
	keys->count = kept;
}

size_t
selection_count_cause(const struct batch_list *keys, size_t first)
{
	const struct selected *all = keys->items;
	size_t end = first;

	while (end < keys->count && strcmp(all[end].cause, all[first].cause) == 0)
		end++;
	return end - first;
}

struct deletion {
	struct selected *keys;
	struct progress progress;
	size_t deleted, tried;
	int status;
};

static void
prepare(void *data, size_t number, struct idem_io *io)
{
	const struct deletion *deletion = data;

	io->id = deletion->keys[number].id;
	io->expect = deletion->keys[number].tag;
	io->write.state = IDEM_ABSENT;
}

static bool
ended(void *data, size_t number, const struct idem_io *io)
{
	struct deletion *deletion = data;

	if (deletion->status == IDEM_OK)
		deletion->status = io->status;
	deletion->keys[number].is_deleted = io->status == IDEM_OK && io->applied;
	deletion->deleted += deletion->keys[number].is_deleted;
	progress_show(&deletion->progress, ++deletion->tried);
	return deletion->status == IDEM_OK;
}

int
selection_delete(struct batch_list *keys, struct client *client, const char *done, size_t *ret_count)
{
	struct deletion deletion = {.keys = keys->items};
	const struct batch batch = {client, prepare, ended, &deletion};

	progress_begin(&deletion.progress, done, keys->count);
	batch_run(&batch, keys->count);
	progress_end(&deletion.progress);
	*ret_count = deletion.deleted;
	return deletion.status == IDEM_OK ? EXIT_DONE : client_complain(client, deletion.status);
}
