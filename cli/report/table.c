/* Tables that count requests by name, in bounded memory. */
#include "report/table.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "admin/values.h"
#include "base/utf8.h"
#include "io/pool.h"

#define NAME_LEN_MAX 255

static inline uint64_t
mix(uint64_t value)
{
	value = (value ^ value >> 32) * 0x9e3779b97f4a7c15;
	return value ^ value >> 29;
}

uint64_t
hash_bytes(uint64_t seed, const char *text, size_t len)
{
	uint64_t hash = mix(mix(seed) + len + 1), word;

	for (; len >= sizeof word; len -= sizeof word, text += sizeof word) {
		memcpy(&word, text, sizeof word);
		hash = mix(hash ^ word);
	}
	for (word = 0; len > 0; len--)
		word = word << 8 | (uint8_t)*text++;
	return mix(mix(hash ^ word));
}

uint64_t
hash_text(uint64_t seed, const char *text)
{
	return hash_bytes(seed, text, strlen(text));
}

const char *
copy_printable(const char *text)
{
	size_t size = strnlen(text, NAME_LEN_MAX) + 1;
	char *copy = pool_alloc(size);

	(void)idem_utf8_show((struct idem_bytes){text, strlen(text)}, copy, size);
	return copy;
}

static uint8_t
tag_of(uint64_t hash)
{
	return (uint8_t)(hash >> 56 | 1);
}

static size_t
find_slot(const struct table *table, uint64_t hash)
{
	size_t size = sizeof table->tags, i = hash % size;

	while (table->tags[i] != 0 && (table->tags[i] != tag_of(hash) || table->slots[i]->hash != hash))
		i = (i + 1) % size;
	return i;
}

struct row *
table_find(struct table *table, const char *name)
{
	size_t slot = find_slot(table, hash_text(0, name));

	return table->tags[slot] != 0 ? table->slots[slot] : NULL;
}

struct row *
table_get(struct table *table, const char *first, const char *second, const char *third)
{
	uint64_t hash = hash_text(
		*second != '\0' || *third != '\0' ? hash_text(hash_text(0, third), second) : 0, first);
	size_t slot = find_slot(table, hash);

	if (table->tags[slot] == 0 && table->count >= TABLE_ROWS) {
		first = "(other)";
		second = third = "";
		hash = 0;
		slot = find_slot(table, hash);
	}
	if (table->tags[slot] == 0) {
		table->tags[slot] = tag_of(hash);
		table->slots[slot] = table->rows[table->count++] = pool_alloc(sizeof(struct row));
		*table->slots[slot] =
			(struct row){{copy_printable(first), copy_printable(second), copy_printable(third)},
		                     .hash = hash,
		                     .number = (uint32_t)table->count - 1};
	}
	return table->slots[slot];
}

static int
compare_rows(const void *left, const void *right)
{
	const struct row *one = *(struct row *const *)left, *other = *(struct row *const *)right;
	int64_t more = 0;

	for (int fact = KEYED; fact <= DOUBTS; fact++)
		more += (int64_t)(other->counts[fact] - one->counts[fact]);
	if (more == 0)
		more = (int64_t)(other->counts[REQUESTS] - one->counts[REQUESTS]);
	for (int i = 0; i < 3 && more == 0; i++)
		more = strcmp(one->names[i], other->names[i]);
	return (more > 0) - (more < 0);
}

void
table_sort(struct table *table)
{
	qsort(table->rows, table->count, sizeof(struct row *), compare_rows);
}

void
count_facts(uint64_t counts[FACTS], unsigned facts)
{
	for (; facts != 0; facts &= facts - 1)
		counts[__builtin_ctz(facts)]++;
}

const char *
count_of(uint64_t count, const char *noun)
{
	const char *rest = noun != NULL ? pool_printf(" %s%s", noun, count == 1 ? "" : "s") : "";

	for (; count >= 1000; count /= 1000)
		rest = pool_printf(",%03" PRIu64 "%s", count % 1000, rest);
	return pool_printf("%" PRIu64 "%s", count, rest);
}

const char *
date_of(uint64_t second)
{
	char *text = pool_alloc(IDEM_DATE_SIZE);

	idem_date_text(second * 1000, text);
	return text;
}

const char *
list_words(const struct words *words)
{
	const char *text = pool_printf("%s", words->all[0]);

	for (size_t i = 1; i < words->count && i <= LISTED_MAX; i++)
		text = pool_printf("%s, %s", text, i < LISTED_MAX ? words->all[i] : "and more");
	return text;
}
