/* Lists of strings, and strings as words for nginx or a shell. */
#define _GNU_SOURCE /* vasprintf(), tdestroy() */
#include "io/words.h"

#include <search.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/grow.h"
#include "io/message.h"

bool
words_add(struct words *words, const char *format, ...)
{
	char **more = idem_grow(words->all, &words->capacity, words->count + 1, sizeof *more);
	va_list arguments;
	int len;

	if (more == NULL)
		return out_of_memory();
	words->all = more;
	va_start(arguments, format);
	len = vasprintf(&more[words->count], format, arguments);
	va_end(arguments);
	if (len == -1)
		return out_of_memory();
	words->count++;
	return true;
}

bool
words_have(const struct words *words, const char *text)
{
	for (size_t i = 0; i < words->count; i++)
		if (strcmp(words->all[i], text) == 0)
			return true;
	return false;
}

bool
is_listed(const char *list, const char *word, size_t len)
{
	for (size_t each_len; *list != '\0'; list += each_len + strspn(list + each_len, " ,")) {
		each_len = strcspn(list, " ,");
		if (each_len == len && memcmp(list, word, len) == 0)
			return true;
	}
	return false;
}

void
words_free(struct words *words)
{
	for (size_t i = 0; i < words->count; i++)
		free(words->all[i]);
	free(words->all);
	*words = (struct words){0};
}

struct pair {
	const char *key;
	size_t len;
	const void *value;
	char copy[];
};

static int
compare_pairs(const void *left, const void *right)
{
	const struct pair *one = left, *other = right;

	if (one->len != other->len)
		return one->len < other->len ? -1 : 1;
	return memcmp(one->key, other->key, one->len);
}

static struct pair *
find_pair(const struct lookup *lookup, const char *key, size_t len)
{
	struct pair **node = tfind(&(struct pair){.key = key, .len = len}, &lookup->root, compare_pairs);

	return node != NULL ? *node : NULL;
}

bool
lookup_set(struct lookup *lookup, const char *key, size_t len, const void *value)
{
	struct pair *pair = find_pair(lookup, key, len);

	if (pair != NULL) {
		pair->value = value;
		return true;
	}
	pair = malloc(sizeof *pair + len);
	if (pair == NULL)
		return out_of_memory();
	*pair = (struct pair){.key = pair->copy, .len = len, .value = value};
	memcpy(pair->copy, key, len);
	if (tsearch(pair, &lookup->root, compare_pairs) != NULL)
		return true;
	free(pair);
	return out_of_memory();
}

bool
lookup_add_words(struct lookup *lookup, const struct words *words)
{
	for (size_t i = 0; i < words->count; i++)
		if (!lookup_set(lookup, words->all[i], strlen(words->all[i]), words->all[i]))
			return false;
	return true;
}

const void *
lookup_get(const struct lookup *lookup, const char *key, size_t len)
{
	const struct pair *pair = find_pair(lookup, key, len);

	return pair != NULL ? pair->value : NULL;
}

const void *
lookup_get_prefix(const struct lookup *lookup, const char *text, size_t len)
{
	const void *value;

	while ((value = lookup_get(lookup, text, len)) == NULL && len > 0)
		len--;
	return value;
}

void
lookup_free(struct lookup *lookup)
{
	tdestroy(lookup->root, free);
	lookup->root = NULL;
}

bool
set_shell_word(char **place, const char *format, ...)
{
	va_list arguments;
	char *text, *word, *end;
	bool plain;
	int len;

	va_start(arguments, format);
	len = vasprintf(&text, format, arguments);
	va_end(arguments);
	if (len == -1)
		return out_of_memory();
	plain = len > 0 && text[strspn(text, VARIABLE_LETTERS "/.:-")] == '\0';
	word = malloc(4 * (size_t)len + sizeof "''");
	if (word != NULL) {
		end = stpcpy(word, plain ? "" : "'");
		for (const char *p = text; *p != '\0'; p++)
			end = *p == '\'' ? stpcpy(end, "'\\''") : mempcpy(end, p, 1);
		(void)stpcpy(end, plain ? "" : "'");
		free(*place);
		*place = word;
	}
	free(text);
	return word != NULL || out_of_memory();
}

void
put_quoted(FILE *out, const char *text, size_t len)
{
	(void)fputc('"', out);
	for (size_t i = 0; i < len; i++) {
		if (text[i] == '"' || text[i] == '\\')
			(void)fputc('\\', out);
		(void)fputc(text[i], out);
	}
	(void)fputc('"', out);
}

void
put_directive(FILE *out, int depth, const char *name, const char *value)
{
	(void)fprintf(out, "%*s%s ", 4 * depth, "", name);
	put_quoted(out, value, strlen(value));
	(void)fputs(";\n", out);
}
