/* A hash of a state, in which tags and responses count by the order in which they are met. */
#ifndef MODEL_DIGEST_H
#define MODEL_DIGEST_H

#include <stdint.h>

#define NAMES_MAX 64

/* Names for numbers, in the order in which they are met. */
struct names {
	unsigned count;
	uint64_t met[NAMES_MAX];
};

struct digest {
	uint64_t hash;
	struct names owners, responses;
	uint64_t counted; /* a bit for each owner whose count of writes was met */
	uint32_t first_counts[NAMES_MAX];
};

static inline void
add(struct digest *digest, uint64_t value)
{
	/* splitmix64's finish: every bit of the value reaches every bit of the hash */
	value += digest->hash + 0x9e3779b97f4a7c15u;
	value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9u;
	value = (value ^ value >> 27) * 0x94d049bb133111ebu;
	digest->hash = value ^ value >> 31;
}

/* Returns the name. */
static inline unsigned
add_named(struct digest *digest, struct names *names, uint64_t number)
{
	unsigned i = 0;

	while (i < names->count && names->met[i] != number)
		i++;
	if (i == names->count && i < NAMES_MAX)
		names->met[names->count++] = number;
	add(digest, i);
	return i;
}

/* 0 is called 0. */
static inline void
digest_begin(struct digest *digest)
{
	digest->hash = digest->counted = digest->owners.met[0] = digest->responses.met[0] = 0;
	digest->owners.count = digest->responses.count = 1;
}

#endif
