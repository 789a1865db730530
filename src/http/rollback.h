/*
 * Tells the transaction helper in a backend which responses require a rollback.
 *
 * Idem must keep whatever a transaction commits.  So the rules for releasing a key are sent with the claim,
 * in the request's field IDEM_ROLLBACK_FIELD.  The five helpers in helpers/ read it.  Its value is one line:
 *
 *   5f70...c6ef, not-executed status:200:299 equals:RETRY:status, not-executed status:300:499
 *
 * The first item is the SHA-256 of the claim.  If it does not match the claim, a helper ignores the field,
 * because a client may have forged it.  A client could forge the claim too, so a helper calls confirm()
 * before it rolls back.
 *
 * Each further item is a rule: an outcome, and then conditions with percent-encoded arguments.  The first
 * rule whose conditions all hold decides.  If its outcome is "not-executed" or "refused", the helper rolls
 * back, and sends that outcome in Idempotency-Outcome.  It commits in all other cases, also if it meets an
 * unknown condition.  These are the conditions:
 *
 *   status:FIRST:LAST        The status is in that range.
 *   login:HOST:PATH:TEXT     Location has that host, that path (outer slashes aside), and a parameter
 *                            that begins with the text.  The request's own Host is written as an empty host.
 *   text:TEXT                The body is that text, apart from white space around it.
 *   equals:TEXT:NAME...      The names lead to a member of the JSON body with that value.
 *   present:NAME...          As body= in the directive idempotency_outcome.  Likewise, absent:, truthy: and
 *                            string: stand for absent=, truthy= and string=.
 *
 * A successful sign-up also redirects to the login page.  So if the deciding rule has login: and the
 * transaction has written data, the helper commits, and sends the outcome "executed".
 */
#ifndef IDEM_HTTP_ROLLBACK_H
#define IDEM_HTTP_ROLLBACK_H

#include "../engine/content.h"
#include "rules.h"

#define IDEM_ROLLBACK_FIELD "Idempotency-Rollback"

/* The longest value.  By default, uWSGI allows 4,096 bytes for all of a request's fields. */
#define IDEM_HTTP_ROLLBACK_MAX 2048

/* Describes an execution whose claim is sent to the backend. */
struct idem_http_rollback {
	const struct idem_http_rules *rules;
	const struct idem_content_rule *body_rules;
	size_t body_rule_count;
	struct idem_bytes claim; /* as the backend gets it */
	struct idem_bytes host;  /* in lower case, without a port */
	bool is_click;           /* see submit.h */
	bool follows_failure;    /* an earlier attempt has left a doubt */
	bool is_call;            /* the request is a JSON-RPC call */
	bool has_expression;     /* idempotency_outcome has an nginx expression, which overrides the rules */
};

/*
 * Writes the field's value to buf.  *ret_value is empty if the route rolls nothing back.  If a rule does not
 * fit, it and all later ones are left out.  False: out of memory.
 */
bool idem_http_write_rollback(const struct idem_http_rollback *rollback, char buf[IDEM_HTTP_ROLLBACK_MAX],
                              struct idem_bytes *ret_value) IDEM_MUST_CHECK;

#endif
