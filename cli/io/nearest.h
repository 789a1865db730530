/* Finds the word that somebody has misspelt. */
#ifndef IDEM_CLI_NEAREST_H
#define IDEM_CLI_NEAREST_H

#include <stddef.h>

#define NEAREST_WORD_MAX 48

/* Begin with only "typed" set. */
struct nearest {
	const char *typed;
	size_t distance;
	char hint[NEAREST_WORD_MAX + 24]; /* ' (did you mean "WORD"?)', or empty if no word was near */
};

/* Compares each of the words, which spaces or commas separate. */
void nearest_offer(struct nearest *nearest, const char *words);

#endif
