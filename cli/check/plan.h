/* What idem check will send, decided before it sends anything. */
#ifndef IDEM_CLI_CHECK_PLAN_H
#define IDEM_CLI_CHECK_PLAN_H

#include "check/options.h"

struct plan {
	const struct check_options *options;
	struct place key_place;
	const char *pasted_key; /* without quotes; NULL: the request has none */
	bool key_is_quoted, key_is_number;
	bool key_may_be_signed; /* then only the pasted key may work */
	bool is_json_rpc;

	/* Variants of the request.  Each gets a key before it is sent. */
	struct request other_body, anonymous, other_caller, renewed;
	/* A credential of the request that the option does not replace, or NULL. */
	const char *kept_by_other_caller, *kept_by_renewed;
	const char *change; /* how other_body differs: "a changed /amount" */

	const char *omitted[RULE_COUNT]; /* why a rule is not tried; NULL: it is */
	unsigned limit;                  /* of the requests */
};

/* Returns NULL, or what is wrong with the options. */
const char *plan_requests(const struct check_options *options, struct plan *plan);

/* A random key of the pasted one's form, or a UUID.  Ends the process if there are no random bytes. */
const char *plan_new_key(const struct plan *plan);

#endif
