/* What idem check will send, decided before it sends anything. */
#ifndef IDEM_CLI_CHECK_PLAN_H
#define IDEM_CLI_CHECK_PLAN_H

#include "check/options.h"

struct plan {
	const struct check_options *options;
	struct place key_place;
	const char *pasted_key; /* without quotes; NULL: the request has none */
	bool key_is_quoted, key_is_number;
	bool key_may_be_signed; /* a signature may cover the key, so perhaps only the pasted key works */
	bool is_json_rpc;

	/* Variants of the request.  Each gets a key before it is sent. */
	struct request other_body, anonymous, other_caller, renewed;
	/* The name of a credential header that --other-caller or --renewed does not replace, or NULL. */
	const char *kept_by_other_caller, *kept_by_renewed;
	const char *change; /* how other_body differs: "/amount raised by 1" */

	const char *omitted[RULE_COUNT]; /* why a rule is not tried, or NULL if the rule is tried */
	unsigned limit;                  /* the maximum number of requests to send */
};

/* Returns NULL, or what is wrong with the options. */
const char *plan_requests(const struct check_options *options, struct plan *plan);

/*
 * Returns a random key in the format of the pasted key, or else a UUID.  Exits if no random bytes are
 * available.
 */
const char *plan_new_key(const struct plan *plan);

#endif
