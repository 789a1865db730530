/*
 * Tells a backend's helper after which responses it must roll its transaction back.
 *
 * Idem must keep whatever a transaction commits.  So the rules that release a key travel with the claim, in
 * the request's field IDEM_ROLLBACK_FIELD.  docs/transactions.md has its format, and the five helpers in
 * helpers/ read it.
 */
#ifndef IDEM_HTTP_ROLLBACK_H
#define IDEM_HTTP_ROLLBACK_H

#include "../engine/content.h"
#include "rules.h"

#define IDEM_ROLLBACK_FIELD "Idempotency-Rollback"

/* The longest value.  By default, uWSGI allows 4,096 bytes for all of a request's fields. */
#define IDEM_HTTP_ROLLBACK_MAX 2048

/* An execution whose backend gets the claim. */
struct idem_http_rollback {
	const struct idem_http_rules *rules;
	const struct idem_content_rule *body_rules;
	size_t body_rule_count;
	struct idem_bytes claim; /* as the backend gets it */
	struct idem_bytes host;  /* in lower case, without a port */
	bool is_keyless;         /* see submit.h */
	bool is_call;            /* of JSON-RPC */
	bool has_expression;     /* it overrides the rules, and only the host can evaluate it */
};

/*
 * Writes the field's value to buf.  *ret_value is empty if the route rolls nothing back.  If a rule does not
 * fit, it and all later ones are left out.  False: out of memory.
 */
bool idem_http_write_rollback(const struct idem_http_rollback *rollback, char buf[IDEM_HTTP_ROLLBACK_MAX],
                              struct idem_bytes *ret_value) IDEM_MUST_CHECK;

#endif
