/* The states that a search has seen, by their hashes. */
#ifndef MODEL_SEEN_H
#define MODEL_SEEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Notes a state; hash is not 0.  False: it was seen before, with no fewer turns to go. */
bool seen_is_new(uint64_t hash, unsigned turns_left);

/* Forgets all states, and returns how many there were. */
size_t seen_forget(void);

#endif
