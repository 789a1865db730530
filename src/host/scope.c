/* Finds out whether a login has checked a scope, or the client has merely sent it. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "../formats/percent.h"
#include "../http/jar.h"
#include "exchange.h"

/*
 * The shortest value that counts as unique.  A shorter value, such as "1", can occur in a header or a scope
 * by chance.
 */
#define UNIQUE_MIN 8

/* A scope of at least this length may be derived from a credential, for example as its hash. */
#define SECRET_MIN 16

#define COOKIE_MAX 4096 /* RFC 6265, section 6.1 */

/* Tells whether "text", read as UTF-8, has the same characters as "value", read as Latin-1. */
static bool
spells_latin1(struct idem_bytes text, struct idem_bytes value)
{
	for (size_t i = 0; i < value.len; i++) {
		const uint8_t byte = ((const uint8_t *)value.data)[i];
		const uint8_t pair[] = {(uint8_t)(0xc0 | byte >> 6), (uint8_t)(0x80 | (byte & 0x3f))};
		struct idem_bytes character =
			byte < 0x80 ? (struct idem_bytes){&byte, 1} : (struct idem_bytes){pair, 2};

		if (!idem_bytes_equal(idem_bytes_take(&text, character.len), character))
			return false;
	}
	return text.len == 0;
}

/*
 * Tells whether the scope equals one of the credential headers below.  If so, scope->bytes is set to the
 * header's raw bytes, as a gateway would see them.  Other headers do not count, because they can equal a
 * user's id by chance.
 */
static bool
match_credential(struct idem_fields fields, struct idem_scope *scope)
{
	static const char *const names[] = {"Authorization", "X-Api-Key", "Api-Key", "Apikey"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		struct idem_bytes value = find_field(fields, names[i]);

		if (idem_bytes_equal(scope->bytes, value) ||
		    (scope->is_text && spells_latin1(scope->bytes, value))) {
			scope->bytes = value;
			return true;
		}
	}
	return false;
}

/* ---- the origin ---- */

static bool
is_alphanumeric(char c)
{
	return (c >= '0' && c <= '9') || (idem_ascii_lower(c) >= 'a' && idem_ascii_lower(c) <= 'z');
}

/* Looks for the word between separators, as for "42" in "acme:42". */
static bool
has_word(struct idem_bytes scope, struct idem_bytes word)
{
	const char *text = scope.data;

	for (size_t at = 0, end = word.len; word.len > 0 && end <= scope.len; at++, end++)
		if ((at == 0 || !is_alphanumeric(text[at - 1])) &&
		    (end == scope.len || !is_alphanumeric(text[end])) &&
		    memcmp(text + at, word.data, word.len) == 0)
			return true;
	return false;
}

static bool
ends_with_word(struct idem_bytes text, struct idem_bytes word)
{
	struct idem_bytes start = idem_bytes_take(&text, text.len > word.len ? text.len - word.len : 0);

	return idem_bytes_equal(text, word) &&
	       (start.len == 0 || !is_alphanumeric(((const char *)start.data)[start.len - 1]));
}

/*
 * Tells whether the scope contains the value.  A short value counts only as the last word of the scope, or of
 * one of the scope's lines.
 */
static bool
is_made_of(struct idem_bytes scope, struct idem_bytes value)
{
	if (value.len >= UNIQUE_MIN)
		return memmem(scope.data, scope.len, value.data, value.len) != NULL;
	while (value.len > 0 && scope.len > 0)
		if (ends_with_word(idem_bytes_split(&scope, '\n'), value))
			return true;
	return false;
}

/*
 * Tells whether the scope contains a cookie's value.  Removes quotes and percent-encoding, as cookie parsers
 * do.
 */
static bool
is_from_cookie(struct idem_bytes scope, struct idem_bytes cookies)
{
	while (cookies.len > 0) {
		struct idem_bytes value = idem_bytes_split(&cookies, ';');
		char decoded[COOKIE_MAX];

		(void)idem_bytes_split(&value, '=');
		value = idem_bytes_trim(value);
		if (value.len >= 2 && *(const char *)value.data == '"')
			value = (struct idem_bytes){(const char *)value.data + 1, value.len - 2};
		if (is_made_of(scope, value))
			return true;
		if (value.len == 0 || value.len > sizeof decoded)
			continue;
		value = (struct idem_bytes){decoded, idem_percent_copy(value.data, value.len, 0, decoded)};
		if (is_made_of(scope, value))
			return true;
	}
	return false;
}

static bool
may_name_caller(struct idem_bytes name)
{
	static const char *const others[] = {"idempot", ":authority", "request", "tenant", "org"};
	static const char *const words[] = {"auth",   "token",    "key",     "secret", "sess",    "user",
	                                    "uid",    "-id",      "guest",   "anon",   "visitor", "caller",
	                                    "client", "customer", "account", "device"};

	for (size_t i = 0; i < sizeof others / sizeof *others; i++)
		if (idem_ascii_contains(name, others[i]))
			return false;
	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (idem_ascii_contains(name, words[i]))
			return true;
	return false;
}

static bool
is_from_field(struct idem_bytes scope, struct idem_field field)
{
	struct idem_bytes after_scheme = field.value;

	if (IS_NAMED(field.name, "Cookie"))
		return is_made_of(scope, field.value) || is_from_cookie(scope, field.value);
	if (scope.len >= UNIQUE_MIN && idem_bytes_equal(scope, field.value))
		return true;
	(void)idem_bytes_split(&after_scheme, ' ');
	return (is_made_of(scope, field.value) || is_made_of(scope, idem_bytes_trim(after_scheme))) &&
	       may_name_caller(field.name);
}

static bool
is_from_request(const struct idem_head *head, struct idem_bytes scope)
{
	for (size_t i = 0; i < head->fields.count; i++)
		if (is_from_field(scope, head->fields.all[i]))
			return true;
	return false;
}

/*
 * Guesses where the scope comes from.  The logged-in user's ids are compared with the scope first, because
 * analytics scripts may copy such an id into a cookie.  The request's fields come next.  The other names in
 * head->user come last, because guests can have them too.
 */
static struct idem_caller
guess_caller(const struct idem_head *head, struct idem_bytes scope)
{
	struct idem_bytes others = head->user, ids = idem_bytes_split(&others, '\t');

	while (ids.len > 0) {
		struct idem_bytes name = idem_bytes_split(&ids, '\n');

		if (has_word(scope, name))
			return (struct idem_caller){IDEM_TRUST_VERIFIED, IDEM_ORIGIN_LOGIN,
			                            .is_verified = scope.len < name.len + SECRET_MIN ||
			                                           !is_from_request(head, scope)};
	}
	if (is_from_request(head, scope))
		return (struct idem_caller){IDEM_TRUST_VERIFIED, IDEM_ORIGIN_REQUEST, .is_verified = false};
	while (others.len > 0)
		if (idem_bytes_equal(scope, idem_bytes_split(&others, '\n')))
			return (struct idem_caller){IDEM_TRUST_VERIFIED, IDEM_ORIGIN_LOGIN,
			                            .is_verified = true};
	return (struct idem_caller){IDEM_TRUST_VERIFIED, IDEM_ORIGIN_COMPUTED,
	                            .is_verified = scope.len < SECRET_MIN};
}

/*
 * With the setting trust "auto", a record is marked as unverified only if its scope equals the whole value of
 * a credential field, whatever guess_caller() finds.  So a gateway that reads the same scope from some other
 * field refuses to replay the record, because the gateway's caller is unverified.  The program can avoid this
 * by declaring the scope unverified.
 *
 * An event's scope is not marked as verified under "auto", because it is often a constant or the host, and
 * gateways trust neither.
 */
struct idem_caller
idem_scope_judge(const struct idem_route *route, const struct idem_head *head, struct idem_scope *scope)
{
	const struct idem_settings *settings = &route->settings;
	uint64_t trust = scope->trust != IDEM_TRUSTS_ANY ? scope->trust : settings->trust;
	struct idem_caller caller = {.trust = IDEM_TRUST_VERIFIED};

	if (route->fixed_trust != NULL)
		caller.trust = *route->fixed_trust;
	else if (settings->trust == IDEM_TRUSTS_ANY)
		caller.trust = IDEM_TRUST_ANY;
	else if (trust != IDEM_TRUSTS_VERIFIED &&
	         (match_credential(head->fields, scope) || trust == IDEM_TRUSTS_UNVERIFIED))
		caller.trust = idem_http_distrust_scope(scope->bytes, (struct idem_bytes){0});
	else if (route->rules.is_for_events && trust == IDEM_TRUSTS_AUTO)
		caller.trust = IDEM_TRUST_ANY;
	else if (settings->host == IDEM_HOST_NODE && trust == IDEM_TRUSTS_AUTO)
		return guess_caller(head, scope->bytes);
	else if (settings->host == IDEM_HOST_NODE && scope->trust == IDEM_TRUSTS_VERIFIED)
		caller.origin = IDEM_ORIGIN_LOGIN;
	caller.is_verified = caller.trust == IDEM_TRUST_VERIFIED;
	return caller;
}

/* ---- the sender of a form ---- */

static bool
holds_value(struct idem_bytes scope, struct idem_field field)
{
	return field.value.len >= SECRET_MIN && is_made_of(scope, field.value);
}

static bool
holds_cookie(struct idem_fields fields, struct idem_bytes scope)
{
	struct idem_jar jar;

	idem_jar_read(&jar, fields);
	for (size_t i = 0; i < jar.count; i++)
		if (holds_value(scope, jar.cookies[i]))
			return true;
	return false;
}

static bool
holds_credential(struct idem_fields fields, struct idem_bytes scope)
{
	for (size_t i = 0; i < fields.count; i++)
		if (may_name_caller(fields.all[i].name) && holds_value(scope, fields.all[i]))
			return true;
	return idem_bytes_equal(scope, find_field(fields, "Authorization"));
}

/*
 * The program's scope function can return a constant, a tenant or "guest".  So a scope counts as naming a
 * caller only if there is evidence for that.
 */
enum idem_http_named
idem_scope_find_named(const struct idem_route *route, const struct idem_head *head)
{
	struct idem_bytes scope = head->scope.bytes, others = head->user,
			  ids = idem_bytes_split(&others, '\t');
	uint64_t trust = head->scope.trust != IDEM_TRUSTS_ANY ? head->scope.trust : route->settings.trust;
	bool has_login = ids.len > 0;

	if (scope.len == 0)
		return IDEM_HTTP_NAMES_NOBODY;
	while (ids.len > 0)
		if (has_word(scope, idem_bytes_split(&ids, '\n')))
			return trust == IDEM_TRUSTS_UNVERIFIED ? IDEM_HTTP_NAMES_UNVERIFIED
			                                       : IDEM_HTTP_NAMES_VERIFIED;
	/*
	 * If a user has logged in but the scope lacks that user's id, several users may share the scope, so
	 * it does not identify the sender.  The next two checks therefore apply only without a login.
	 */
	if (!has_login && trust == IDEM_TRUSTS_VERIFIED)
		return IDEM_HTTP_NAMES_VERIFIED;
	if (!has_login &&
	    (head->scope.trust == IDEM_TRUSTS_UNVERIFIED || holds_credential(head->fields, scope)))
		return IDEM_HTTP_NAMES_UNVERIFIED;
	return holds_cookie(head->fields, scope) ? IDEM_HTTP_NAMES_UNVERIFIED : IDEM_HTTP_NAMES_NOBODY;
}
