/* What a named contract expects of an API, read from the contract's directives. */
#ifndef IDEM_CLI_CHECK_CONTRACT_H
#define IDEM_CLI_CHECK_CONTRACT_H

#include <idem/problem.h>

#include "check/http.h"

#define PLACES_MAX 8

/* A zeroed struct means that there is no contract, so any common convention passes. */
struct terms {
	const char *name;
	const char *const *methods;      /* the words of idempotency_methods; NULL: any */
	struct place places[PLACES_MAX]; /* where a request may carry its key */
	bool follows_or[PLACES_MAX];     /* places[i] comes after "or", and so begins another alternative */
	size_t place_count;
	enum { KEY_MAY_BE_REQUIRED, KEY_REQUIRED, KEY_OPTIONAL } requirement;
	bool quoted_key;
	struct place first_sent; /* where the request carries the date on which its key was first sent */
	const struct outcome_rule {
		const struct outcome_rule *next;
		const char *const *conditions;
	} * undone;  /* responses that are no success, whatever their status */
	bool events; /* the requests are webhooks or events, whose sender accepts any refusal */
	bool stops_double_submits, is_checkout;
	bool json_rpc; /* the request must be a JSON-RPC call */
	struct answer {
		unsigned status;
		const char *text; /* NULL: any */
	} answers[IDEM_PROBLEM_COUNT];
};

/* False: there is no contract of that name. */
bool terms_read(const char *name, struct terms *ret_terms);
/* Returns the names of all contracts: "acp, cloudevents, ...". */
const char *terms_names(void);

/*
 * Adapts the terms to the request's method.  Returns NULL, or a message if the contract does not cover the
 * request.
 */
const char *terms_apply(struct terms *terms, const struct request *request);
bool terms_say_undone(const struct terms *terms, const struct reply *reply);

/*
 * Returns a message such as "the contract stripe requires 400" if the refusal differs from the contract's.
 * Returns NULL if it matches, if there is no contract, or if the contract is for events.
 */
const char *terms_breach(const struct terms *terms, enum idem_problem_code code, const struct reply *refusal);

#endif
