/*
 * Contracts: named sets of the module's directives, embedded from the files NAME.conf beside this one.
 *
 * A file is nginx configuration, restricted so that this reader and nginx agree on it: there are no blocks
 * and no backslashes, and quotes enclose whole words.  Its first line is a comment that sums it up.
 * Add a new file to both lists in contracts.c.
 */
#ifndef IDEM_CONTRACTS_H
#define IDEM_CONTRACTS_H

#include <idem/types.h>

#define CONTRACT_WORDS_MAX 16

struct contract {
	const char *name;
	const char *text; /* the whole file */
};

/* The words point into the contract's text.  They have no quotes and no NUL at their end. */
struct contract_directive {
	size_t count;
	struct idem_bytes words[CONTRACT_WORDS_MAX]; /* the first is the directive's name */
};

/* Sorted by name.  The last entry's name is NULL. */
extern const struct contract idem_contracts[];

/* NULL if there is none of that name. */
const struct contract *idem_contract_find(const char *name);

/* All names, for messages: "acp, cloudevents, ...". */
extern const char idem_contract_names[];

/*
 * Reads the directive at *text, which starts as a contract's text, and advances *text.  Returns false at the
 * end.  *text is then at its NUL, unless the text breaks the rules above.
 */
bool idem_contract_next(const char **text, struct contract_directive *ret_directive);

#endif
