/* Lists of strings, and strings as words for nginx or a shell. */
#ifndef IDEM_CLI_WORDS_H
#define IDEM_CLI_WORDS_H

#include <stdbool.h>
#include <stdio.h>

#define VARIABLE_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

/* Words in the order they came; each from malloc(3). */
struct words {
	char **all;
	size_t count, capacity;
};

/* Maps strings, of which it keeps copies, to pointers that are not NULL.  It begins as {0}. */
struct lookup {
	void *root; /* of tsearch(3) */
};

/* Appends a formatted word.  Returns false after printing "out of memory". */
bool words_add(struct words *words, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool words_have(const struct words *words, const char *text);
/* Tells whether the word is in a list that spaces or commas separate. */
bool is_listed(const char *list, const char *word, size_t len);
void words_free(struct words *words);
/* Adds or replaces the key's value.  Returns false after printing "out of memory". */
bool lookup_set(struct lookup *lookup, const char *key, size_t len, const void *value);
/* Maps each word to itself.  Returns false after printing "out of memory". */
bool lookup_add_words(struct lookup *lookup, const struct words *words);
/* NULL: there is no such key. */
const void *lookup_get(const struct lookup *lookup, const char *key, size_t len);
/* The value of the longest key with which the text begins, or NULL. */
const void *lookup_get_prefix(const struct lookup *lookup, const char *text, size_t len);
void lookup_free(struct lookup *lookup);
/* Like set_text(), but as one word for a shell: in quotes, if it needs them. */
bool set_shell_word(char **place, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Writes the text in double quotes, as one word of nginx's configuration. */
void put_quoted(FILE *out, const char *text, size_t len);
/* Writes the line NAME "VALUE"; with the indentation of "depth" nested blocks. */
void put_directive(FILE *out, int depth, const char *name, const char *value);

#endif
