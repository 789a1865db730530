/* Tables that count requests by name, in bounded memory. */
#ifndef IDEM_CLI_REPORT_TABLE_H
#define IDEM_CLI_REPORT_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/words.h"

/* What can be true of a request.  A set of facts has the bit FACT() of each. */
enum fact {
	REQUESTS,
	WITH_KEY,
	KEYED,     /* a duplicate with the key of its first request */
	KEYLESS,   /* a probable duplicate that has no key, or another key than the first request */
	REUSED,    /* its key belongs to another request */
	RENEWED,   /* a retry with another credential */
	REFUSED,   /* a guard refused the request, or would have refused it */
	PREVENTED, /* a duplicate that a guard kept from the backend */
	DOUBTS,
	NEW_KEY,    /* a probable duplicate that was sent with a new key */
	RECOGNISED, /* a duplicate that the gateway recognized by its key */
	LATE,       /* a recognized duplicate that came more than --window after a successful try */
	NEW_CALLER, /* a retry with a new credential, which the gateway took for another caller */
	OUTSIDE,    /* a request with a key, on an unguarded path or method */
	OBSERVED,
	GUARDED,
	/*
	 * executed twice: a duplicate with the same key that the API did not reject, and whose earlier try is
	 * not in doubt
	 */
	DOUBLED,
	RECOVERED,  /* a recognized retry that succeeded where a guard would have replayed an error */
	OTHER_HOST, /* no duplicate: it has the scope and the key of another host's request */
	HARMLESS,   /* no duplicate: a repeated read, or a repeated part of an upload */
	/*
	 * a retry that a guard refuses because its key is in doubt, and no earlier try is known to have
	 * succeeded
	 */
	BLOCKED,
	/*
	 * a retry of a key in doubt with no known success, for which a guard would ask the API whether the
	 * first try ran; while observing, Idem does not ask
	 */
	WOULD_ASK,
	RESUMED,    /* a retry that the settings allowed to run although its key was in doubt */
	AVERTED,    /* a duplicate that a guard kept from the backend, unless it counts as BLOCKED */
	SECOND_KEY, /* the first repeat of a request, sent with a new key */
	AFTER_LOSS, /* a repeat with a new key, after the client missed the response to the earlier try */
	SUBMIT,     /* a request without a key that the contract double-submit covers */
	RESUBMIT,   /* a request that the contract double-submit recognized as a duplicate */
	/* a double submit that a guard stopped; in observe mode, it counts as KEYLESS instead */
	RESUBMIT_STOPPED,
	STOPPABLE, /* a duplicate without a key that the contract double-submit would have stopped */
	/*
	 * a duplicate without a key that comes soon enough for the contract double-submit, but whose sender
	 * the contract does not recognize
	 */
	UNSTOPPABLE,
	FACTS
};

#define FACT(fact) (1U << (fact))
#define TABLE_ROWS 8192
#define LISTED_MAX 10 /* names in a sentence */

struct row {
	const char *names[3]; /* printable ASCII */
	uint64_t hash, counts[FACTS];
	uint32_t number; /* the row's index in table->rows; valid only until table_sort() */
	/* for a parent row, such as a folder: how many different names were seen below it */
	uint32_t children;
	void *data;
};

struct table {
	struct row *rows[TABLE_ROWS + 1], *slots[4 * TABLE_ROWS];
	/*
	 * One byte of each slot's hash, or 0 for an empty slot.  This small array keeps searches in the CPU's
	 * cache.
	 */
	uint8_t tags[4 * TABLE_ROWS];
	size_t count;
};

uint64_t hash_bytes(uint64_t seed, const char *text, size_t len);
uint64_t hash_text(uint64_t seed, const char *text);
/*
 * Returns a copy of logged text for display.  Truncates long text, and replaces each character that is not
 * printable (base/utf8.h) with "?".
 */
const char *copy_printable(const char *text);
/* Finds or adds a row.  In a full table, all new names share the row "(other)". */
struct row *table_get(struct table *table, const char *first, const char *second, const char *third);
struct row *table_find(struct table *table, const char *name);
/* Puts the rows with the most findings first. */
void table_sort(struct table *table);
void count_facts(uint64_t counts[FACTS], unsigned facts);
/* Returns "1,234", or with a noun "1 request" and "1,234 requests". */
const char *count_of(uint64_t count, const char *noun);
/* Returns "2026-03-01T14:05:09Z". */
const char *date_of(uint64_t second);
/* Returns "a, b, c".  The list must not be empty. */
const char *list_words(const struct words *words);

#endif
