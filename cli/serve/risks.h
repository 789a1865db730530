/* Declarations shared by the files that implement serve_find_risks(). */
#ifndef IDEM_CLI_SERVE_RISKS_H
#define IDEM_CLI_SERVE_RISKS_H

#include "serve/compare.h"
#include "serve/plan.h"

struct search {
	struct plan running, next;
	uint64_t changed_ago_ms;
	struct comparison *comparison;
	struct lookup cures;             /* the remedies that were already reported */
	char method[sizeof "PROPPATCH"]; /* the method of the sample request */
	const char *pattern;             /* the pattern that the sample request stands for */
};

/*
 * risks.c: adds the risks for a request with search->method and this path.  Returns false after logging the
 * reason.
 */
bool serve_compare_request(struct search *search, const char *path);

/* same_store.c */
bool serve_is_same_store(const char *one, const char *other);

#endif
