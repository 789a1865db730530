/* Reads the words of a line of idem.conf, which are quoted as in nginx. */
#ifndef IDEM_FORMATS_WORD_H
#define IDEM_FORMATS_WORD_H

#include <idem/types.h>

#define IDEM_WORD_CURLY_FAULT "the value has a typographic quote: type \" or ' instead"

/* VALUE or NAME=VALUE, in which the value may be quoted. */
struct idem_word {
	size_t len;
	size_t value_at; /* 0 without a name */
};

/* Measures the word with which the text begins.  Returns what is wrong with it, or NULL. */
const char *idem_word_measure(const char *text, struct idem_word *ret_word);

/* Removes the quotes around a whole value.  Tells whether it had any. */
bool idem_word_take_quotes(char *value);

/*
 * Returns the end of a directive's word, as nginx would parse it.  Returns NULL if the word is not properly
 * terminated, or if a ";" or "{" in it would end the directive.
 */
const char *idem_word_find_end(const char *word);

/* Tells whether the text begins with a typographic quote, as word processors and chat programs produce. */
bool idem_word_has_curly_quote(const char *text);

#endif
