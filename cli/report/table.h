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
	KEYLESS,   /* a probable duplicate, without that key */
	REUSED,    /* its key belongs to another request */
	RENEWED,   /* a retry with another credential */
	REFUSED,   /* a guard refused it, or would have */
	PREVENTED, /* a duplicate that a guard kept from the backend */
	DOUBTS,
	NEW_KEY,    /* KEYLESS, but it has a key */
	RECOGNISED, /* KEYED, and the gateway knew it */
	LATE,       /* RECOGNISED, and more than --window after a success */
	NEW_CALLER, /* RENEWED, and the gateway took it for another caller */
	OUTSIDE,    /* WITH_KEY, on an unguarded path or method */
	OBSERVED,
	GUARDED,
	DOUBLED,    /* KEYED, the API did not reject it, and the earlier try is not in doubt */
	RECOVERED,  /* RECOGNISED, and it succeeded where a guard would have replayed an error */
	OTHER_HOST, /* no duplicate: it has the scope and the key of another host's request */
	HARMLESS,   /* no duplicate: a repeated read, or a repeated part of an upload */
	BLOCKED,    /* RECOGNISED, and a guard refuses it, because no earlier try is known to have run */
	WOULD_ASK,  /* like BLOCKED, but a guard would ask the API; while observing, Idem does not ask */
	RESUMED,    /* KEYED, and the settings let it run after a try in doubt */
	AVERTED,    /* PREVENTED, and not BLOCKED */
	SECOND_KEY, /* NEW_KEY, and the first repeat of its request */
	AFTER_LOSS, /* NEW_KEY, and the client did not get the response to the earlier try */
	SUBMIT,     /* it has no key, but the contract double-submit covers it */
	RESUBMIT,   /* SUBMIT, and the gateway took it for a duplicate */
	RESUBMIT_STOPPED, /* RESUBMIT under a guard; an observed RESUBMIT is KEYLESS instead */
	STOPPABLE,        /* KEYLESS, and the contract double-submit would have stopped it */
	UNSTOPPABLE, /* KEYLESS, and within the window, but that contract does not recognize its sender */
	FACTS
};

#define FACT(fact) (1U << (fact))
#define TABLE_ROWS 8192
#define LISTED_MAX 10 /* names in a sentence */

struct row {
	const char *names[3]; /* printable ASCII */
	uint64_t hash, counts[FACTS];
	uint32_t number;   /* its index in the table, until that is sorted */
	uint32_t children; /* of a row that stands for a group: the names that were seen in it */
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
/* Copies logged text for showing: cut, and with "?" for all but printable ASCII. */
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
/* Returns "a, b, c".  There must be a word. */
const char *list_words(const struct words *words);

#endif
