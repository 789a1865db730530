/*
 * What goes wrong in a store, as sentences for those who run it, and not too many of them.
 *
 * Trouble comes in kinds, which each store numbers for itself: of one kind there is at most a sentence a
 * minute, and one more when it is over.
 */
#ifndef IDEM_STORES_REPORT_H
#define IDEM_STORES_REPORT_H

#include <idem/loop.h>

/* A sentence, with its NUL. */
#define WHY_MAX 512

/* A sentence with these words is no error. */
#define IDEM_REPORT_NEW_STORE "there was no store, so a new, empty one was made"

#define TROUBLES_MAX 24

struct reporter {
	struct idem_loop *loop;
	void (*report)(void *report_data, const char *sentence); /* NULL: nobody listens */
	void *report_data;
	struct {
		bool reported, told; /* ever; and not yet taken back */
		uint64_t reported_ms;
	} troubles[TROUBLES_MAX];
};

/* Writes the sentence, which is cut to cap bytes, NUL included.  The status it was given. */
int idem_say(char *why, size_t cap, int status, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

void idem_report(struct reporter *reporter, unsigned trouble, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* If it was reported. */
void idem_recovered(struct reporter *reporter, unsigned trouble, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

#endif
