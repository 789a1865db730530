/* The states that a search has seen: a hash table. */
#include <stdio.h>
#include <stdlib.h>

#include "seen.h"

struct met {
	uint64_t hash; /* 0: unused */
	unsigned turns_left;
};

static struct met *table;
static size_t slots, used;

static struct met *
slot_of(uint64_t hash)
{
	size_t i = (size_t)hash & (slots - 1);

	while (table[i].hash != 0 && table[i].hash != hash)
		i = (i + 1) & (slots - 1);
	return &table[i];
}

static void
make_table(size_t count)
{
	struct met *old = table;
	size_t old_slots = slots;

	table = calloc(count, sizeof *table);
	if (table == NULL) {
		(void)fprintf(stderr, "out of memory\n");
		exit(2);
	}
	slots = count;
	for (size_t i = 0; i < old_slots; i++)
		if (old[i].hash != 0)
			*slot_of(old[i].hash) = old[i];
	free(old);
}

bool
seen_is_new(uint64_t hash, unsigned turns_left)
{
	struct met *met;

	if (4 * used >= 3 * slots)
		make_table(slots > 0 ? 2 * slots : 1 << 16);
	met = slot_of(hash);
	if (met->hash != 0 && met->turns_left >= turns_left)
		return false;
	used += met->hash == 0;
	*met = (struct met){hash, turns_left};
	return true;
}

size_t
seen_forget(void)
{
	size_t count = used;

	free(table);
	table = NULL;
	slots = used = 0;
	return count;
}
