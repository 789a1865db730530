/* Finds the word that somebody has misspelt. */
#ifndef IDEM_CLI_NEAREST_H
#define IDEM_CLI_NEAREST_H

#include <stddef.h>

#define NEAREST_WORD_MAX 48

/* A search for the word that is most similar to "typed".  Set "typed", and zero the other members. */
struct nearest {
	const char *typed;
	size_t distance;
	char hint[NEAREST_WORD_MAX + 24]; /* ' (did you mean "WORD"?)', or empty if no word was near */
};

/*
 * Compares nearest->typed with each word of the list, and puts the best match into nearest->hint if it is
 * similar enough.  Spaces or commas separate the words.
 */
void nearest_offer(struct nearest *nearest, const char *words);

#endif
