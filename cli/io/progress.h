/* How far long work has come: a bar on a terminal, a line now and then elsewhere. */
#ifndef IDEM_CLI_PROGRESS_H
#define IDEM_CLI_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct progress {
	const char *what; /* "copied": of so many */
	uint64_t total;   /* 0: nobody knows */
	uint64_t started_ms, shown_ms;
	bool terminal, shown;
};

/* On stderr, which commands keep for what people read. */
void progress_begin(struct progress *progress, const char *what, uint64_t total);
/* As often as one likes: it is shown now and then. */
void progress_show(struct progress *progress, uint64_t done);
/* The same, for who is told both numbers: progress is a struct progress. */
void progress_told(void *progress, uint64_t done, uint64_t total);
/* Leaves the line to what comes next. */
void progress_end(struct progress *progress);

/* Would anybody see a bar? */
bool progress_is_watched(void);

#endif
