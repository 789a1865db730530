/* What responses reveal about executions. */
#ifndef IDEM_CLI_CHECK_COMPARE_H
#define IDEM_CLI_CHECK_COMPARE_H

#include "check/http.h"

/* The responses to one request with two new keys.  They show what differs between two executions. */
struct baseline {
	const struct reply *first, *second;
	const char *first_key;
	/* A retry that had no effect, or NULL.  What differs in it from the first response is volatile. */
	const struct reply *replay;
};

struct likeness {
	enum {
		LIKE_UNCLEAR,   /* they differ, but perhaps only in a timestamp or the current state */
		LIKE_CONSTANT,  /* they are equal, and so may the responses of two executions be */
		LIKE_SAME,      /* they agree in what tells two executions apart */
		LIKE_DIFFERENT, /* they name two resources */
	} kind;
	const char *where; /* "/id", "Location", "body"; fit to print */
	bool differs;      /* also in a value that is the same for every key, such as the owner */
};

/* JSON-RPC, GraphQL and others report errors with a 200. */
bool reports_error(const struct reply *reply);
/* Whether it succeeded as the first request did. */
bool is_accepted(const struct baseline *baseline, const struct reply *reply);
/* Whether the API turned it down for good: no rate limit, no server error. */
bool is_refused(const struct baseline *baseline, const struct reply *reply);
/* Whether the request was recognized as a retry under another credential. */
bool says_caller_changed(const struct reply *reply);

/* LIKE_UNCLEAR unless both were accepted. */
struct likeness compare(const struct baseline *baseline, const struct reply *a, const struct reply *b);

/* The name of an identifier of the first response whose value the reply repeats, or NULL.  Fit to print. */
const char *quoted_identifier(const struct baseline *baseline, const struct reply *reply);

#endif
