/*
 * Finds signs in an execution that its retries will go wrong: the retries will have a different scope,
 * several callers share one scope, or a replay will sign a user in again.  The checks read the scope's actual
 * value, so they work with any configured expression.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include <arpa/inet.h>

#include "../base/bytes.h"
#include "../formats/jwt_hints.h"
#include "../http/fields.h"
#include "detect.h"

/* Something happens "often" if it happens in OFTEN of WINDOW consecutive executions. */
#define WINDOW 100
#define OFTEN 10

/* The shortest cookie value to search for in a scope.  A shorter value may occur there by chance. */
#define COOKIE_MIN 8

static void
warn(const struct idem_facts *facts, enum idem_warning warning)
{
	facts->warn(facts->request, warning, (struct idem_bytes){0});
}

/*
 * Looks for "name=" followed by a value.  The padding of base64 does not match, because no value follows it.
 */
static bool
has_parameter(struct idem_bytes scope, const char *name)
{
	size_t len = strlen(name);

	while (scope.len > 0) {
		struct idem_bytes before = idem_bytes_split(&scope, '=');

		if (before.len < len || scope.len == 0 || *(const char *)scope.data == '=')
			continue;
		(void)idem_bytes_take(&before, before.len - len);
		if (idem_ascii_is(before, name))
			return true;
	}
	return false;
}

/* These parameters change with each request in SigV4, OAuth 1, Digest and Hawk. */
static bool
is_signature(struct idem_bytes scope)
{
	return has_parameter(scope, "signature") || has_parameter(scope, "nonce");
}

/*
 * If the key is pinned to its caller, a retry with a new credential is not executed again.  So this file's
 * warnings about changing credentials are skipped, and a separate warning reports such a retry.
 */
static bool
is_pinned_to_caller(const struct idem_facts *facts)
{
	return idem_pin_is_for_caller(facts->pin);
}

static bool
is_address(struct idem_bytes text)
{
	char copy[INET6_ADDRSTRLEN] = "";
	struct in6_addr address;

	if (text.len >= sizeof copy)
		return false;
	memcpy(copy, text.data, text.len);
	return inet_pton(AF_INET, copy, &address) == 1 || inet_pton(AF_INET6, copy, &address) == 1;
}

/*
 * Examines the part of the scope after its last line feed.  Earlier parts are a prefix such as "unverified",
 * or a tenant.
 */
static void
examine_last_part(const struct idem_facts *facts)
{
	struct idem_bytes rest = facts->scope, part = {0};

	while (rest.len > 0)
		part = idem_bytes_split(&rest, '\n');
	if (part.len == 0)
		return;
	/* Allow an IP address for webhooks, whose id includes the body.  Their scope is often their host. */
	if (is_address(part) && !facts->id_has_body)
		warn(facts, IDEM_WARN_SCOPE_IS_ADDRESS);
	else if (((const char *)part.data)[part.len - 1] == ':')
		warn(facts, IDEM_WARN_SCOPE_INCOMPLETE);
}

static void
examine_scope(const struct idem_facts *facts)
{
	struct idem_detector *detector = facts->detector;
	bool is_sampled = idem_detector_samples(detector);

	if (detector->executions++ % WINDOW == 0)
		detector->empty_scopes = 0;
	if (is_sampled)
		examine_last_part(facts);
	if (is_sampled || facts->has_new_path)
		idem_detect_label(facts);
	if (facts->names_nobody) {
		/*
		 * Do not warn if the body is part of the id, because then only a client that knows the body
		 * can repeat the request.
		 */
		if (!facts->id_has_body &&
		    (++detector->empty_scopes == OFTEN ||
		     find_field(facts->list_fields(facts->request), "Cookie").data != NULL))
			warn(facts, IDEM_WARN_OFTEN_EMPTY);
	} else if (is_sampled && !is_pinned_to_caller(facts)) {
		if (is_signature(facts->scope))
			warn(facts, IDEM_WARN_REQUEST_SIGNED);
		else if (idem_jwt_expires(facts->scope) < facts->kept_until)
			warn(facts, IDEM_WARN_TOKEN_EXPIRES);
	}
}

static struct idem_bytes
find_cookie(struct idem_fields fields, struct idem_bytes name)
{
	for (size_t i = 0; i < fields.count; i++) {
		struct idem_bytes rest = fields.all[i].value;

		while (rest.len > 0 && IS_NAMED(fields.all[i].name, "Cookie")) {
			struct idem_bytes cookie = idem_bytes_trim(idem_bytes_split(&rest, ';'));

			if (is_same_name(idem_bytes_split(&cookie, '='), name))
				return cookie;
		}
	}
	return (struct idem_bytes){0};
}

/*
 * Tells whether Set-Cookie changes a cookie whose old value is part of the scope.  Returns false if the new
 * value is empty, because that only ends a session.
 */
static bool
renews_scope(struct idem_bytes set_cookie, struct idem_fields request_fields, struct idem_bytes scope)
{
	struct idem_bytes value = idem_bytes_split(&set_cookie, ';');
	struct idem_bytes old = find_cookie(request_fields, idem_bytes_split(&value, '='));

	return value.len > 0 && old.len >= COOKIE_MIN && old.len <= scope.len &&
	       !idem_bytes_equal(old, value) && memmem(scope.data, scope.len, old.data, old.len) != NULL;
}

static void
examine_cookies(const struct idem_facts *facts)
{
	struct idem_fields request_fields = {0};

	for (size_t i = 0; i < facts->response_fields.count; i++) {
		struct idem_field field = facts->response_fields.all[i];

		if (!IS_NAMED(field.name, "Set-Cookie"))
			continue;
		if (request_fields.all == NULL)
			request_fields = facts->list_fields(facts->request);
		if (facts->id != NULL && !facts->names_nobody && !is_pinned_to_caller(facts) &&
		    renews_scope(field.value, request_fields, facts->scope))
			warn(facts, IDEM_WARN_COOKIE_RENEWED);
		if (!facts->rules->settings->hides_sessions &&
		    !idem_http_is_hidden(facts->rules, field.name) &&
		    idem_http_is_session_cookie(field.value))
			warn(facts, IDEM_WARN_SESSION_REPLAYED);
	}
}

void
idem_detect_execution(const struct idem_facts *facts)
{
	if (facts->status == 0 || facts->status >= 400)
		return;
	if (facts->id != NULL) {
		idem_detect_tenants(facts, true);
		examine_scope(facts);
		if (!is_pinned_to_caller(facts))
			idem_detect_unpinned_key(facts);
	}
	examine_cookies(facts);
}
