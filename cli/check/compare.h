/* What responses reveal about executions. */
#ifndef IDEM_CLI_CHECK_COMPARE_H
#define IDEM_CLI_CHECK_COMPARE_H

#include "check/http.h"

/* The responses to one request with two new keys.  They show what differs between two executions. */
struct baseline {
	const struct reply *first, *second;
	const char *first_key;
	/*
	 * The response to a retry that had no effect, or NULL.  Fields in which it differs from the first
	 * response are volatile.
	 */
	const struct reply *replay;
};

struct likeness {
	enum {
		LIKE_UNCLEAR,   /* they differ, but perhaps only in a timestamp or the current state */
		LIKE_CONSTANT,  /* they are equal, but two executions might give equal responses too */
		LIKE_SAME,      /* they agree in a value that differs between executions */
		LIKE_DIFFERENT, /* they name different resources */
	} kind;
	const char *where; /* "/id", "Location", "body"; fit to print */
	/*
	 * with LIKE_SAME: the responses still differ in a field that is equal in both baseline responses,
	 * such as the owner
	 */
	bool differs;
};

/* JSON-RPC, GraphQL and others report errors with a 200. */
bool reports_error(const struct reply *reply);
/* Whether the reply is a success, judged by comparison with the first response. */
bool is_accepted(const struct baseline *baseline, const struct reply *reply);
/* Whether the API refused the request permanently.  A rate limit or a server error does not count. */
bool is_refused(const struct baseline *baseline, const struct reply *reply);
/* Whether the request was recognized as a retry under another credential. */
bool says_caller_changed(const struct reply *reply);

/*
 * Judges whether replies a and b come from the same execution.  Returns LIKE_UNCLEAR unless both were
 * accepted.
 */
struct likeness compare(const struct baseline *baseline, const struct reply *a, const struct reply *b);

/*
 * If the reply contains an identifier from the first response, returns that field's name, fit to print.
 * Otherwise returns NULL.
 */
const char *quoted_identifier(const struct baseline *baseline, const struct reply *reply);

#endif
