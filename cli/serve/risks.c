/*
 * Compares how the running and the new configuration handle one request.  Reports each change after which a
 * retry would be executed instead of replayed.
 */
#include "serve/risks.h"

#include <stdlib.h>
#include <string.h>

#include "http/defaults.h"
#include "io/secrets.h"
#include "io/text.h"

enum {
	METHOD_LIST,
	SCOPE,
	FORMER_SCOPE,
	FALLBACK_SCOPE,
	KEY,
	FORMER_KEY,
	NAMESPACE,
	BODY_RULES,
	CALLS,
	KEY_FORMAT,
	TTL,
	VALUES
};

/* How one configuration handles a request. */
struct handling {
	const struct serve *serve;
	struct block block;
	struct callers callers;
	bool is_guarded, is_observed;
	char *values[VALUES];
};

/* Tells whether a value of idempotency_methods, such as "POST DELETE=/orders", covers the request. */
static bool
lists_request(const char *list, const char *method, const char *path)
{
	size_t name = strlen(method);

	for (size_t len; *list != '\0'; list += len + strspn(list + len, " ")) {
		len = strcspn(list, " ");
		if (strncmp(list, method, name) == 0 &&
		    (len == name ||
		     (list[name] == '=' && strncmp(path, list + name + 1, len - name - 1) == 0)))
			return true;
	}
	return false;
}

static bool
read_handling(const struct plan *plan, const char *method, const char *path, struct handling *handling)
{
	struct block block = plan_match(plan, method, path);
	struct callers callers = plan_get_callers(plan, &block);
	const char *scope = callers.whoami != NULL  ? "$idempotency_user"
	                    : callers.token != NULL ? "$idempotency_caller"
	                                            : "$http_authorization";
	const struct {
		const char *name, *usual;
	} rows[VALUES] = {
		[METHOD_LIST] = {"idempotency_methods", serve_find_default("methods")},
		[SCOPE] = {"idempotency_scope", callers.scope != NULL ? callers.scope : scope},
		[FORMER_SCOPE] = {"idempotency_former_scope", "off"},
		[FALLBACK_SCOPE] = {"idempotency_fallback_scope", "off"},
		[KEY] = {"idempotency_key", "$http_idempotency_key"},
		[FORMER_KEY] = {"idempotency_former_key", "off"},
		[NAMESPACE] = {"idempotency_namespace", "off"},
		[BODY_RULES] = {"idempotency_fingerprint_body", ""},
		[CALLS] = {"idempotency_jsonrpc", "off"},
		[KEY_FORMAT] = {"idempotency_key_format", "any"},
		[TTL] = {"idempotency_ttl", serve_find_default("ttl")},
	};

	*handling =
		(struct handling){plan->serve, block, callers, .is_observed = plan_is_observed(plan, &block)};
	for (size_t i = 0; i < VALUES; i++)
		if (!plan_get_value(&block, rows[i].name, rows[i].usual, &handling->values[i]))
			return false;
	handling->is_guarded = block.guarded && lists_request(handling->values[METHOD_LIST], method, path);
	return true;
}

static void
free_handling(struct handling *handling)
{
	for (size_t i = 0; i < VALUES; i++)
		free(handling->values[i]);
}

static bool
is_same(const char *one, const char *other)
{
	return strcmp(one, other) == 0;
}

/* Adds a risk and its remedy.  If several routes have the same remedy, only the first route is named. */
static bool
add_risk(struct search *search, const char *what, const char *cure)
{
	struct comparison *found = search->comparison;

	if (lookup_get(&search->cures, cure, strlen(cure)) != NULL)
		return true;
	if (!lookup_set(&search->cures, cure, strlen(cure), search) ||
	    !words_add(&found->risks, "%s %s %s, so retries of earlier requests are executed again",
	               search->method, search->pattern, what) ||
	    !words_add(&found->cures, "%s", cure))
		return false;
	for (size_t i = 0; i < 2; i++) {
		char *text = (i == 0 ? found->risks : found->cures).all[found->risks.count - 1];

		text[secrets_mask_paths(text, strlen(text))] = '\0';
	}
	return true;
}

/*
 * Reports the changed caller or key as a risk.  Advises adding the setting "name" with the old value: on the
 * "route" line, or on a line of its own if route is NULL.
 */
static bool
add_former_line(struct search *search, const char *what, const char *name, const char *value,
                const struct route *route)
{
	const char *shown = secrets_are_in(value) || strchr(value, '?') != NULL ? "OLD-VALUE" : value;
	char *cure = NULL;
	bool good =
		route != NULL
			? set_text(&cure, "add %s=\"%s\" to the line \"route %s\", and keep it for one ttl",
	                           name, shown, route->name)
			: set_text(&cure, "add the line \"%s %s\", and keep it for one ttl", name, shown);

	good = good && add_risk(search, what, cure);
	free(cure);
	return good;
}

/* ---- callers ---- */

/* Whether a scope is required does not change its value. */
static bool
is_same_scope(const char *one_text, const char *other_text)
{
	struct serve_scope one = serve_split_scope(one_text), other = serve_split_scope(other_text);

	return one.len - 2 * one.quoted == other.len - 2 * other.quoted &&
	       memcmp(one.expression + one.quoted, other.expression + other.quoted,
	              one.len - 2 * one.quoted) == 0 &&
	       is_same(one.trust, " unverified") == is_same(other.trust, " unverified");
}

/* Tells whether both texts have the same word right after "start", or neither contains "start". */
static bool
have_same_word(const char *one, const char *other, const char *start)
{
	const char *first = strstr(one, start), *second = strstr(other, start);

	if (first == NULL || second == NULL)
		return first == second;
	first += strlen(start);
	second += strlen(start);
	return strcspn(first, " ") == strcspn(second, " ") && memcmp(first, second, strcspn(first, " ")) == 0;
}

/*
 * Tells whether the variables of the old scope still get their values from the same token issuer or whoami
 * endpoint.
 */
static bool
keeps_lookup(const struct handling *old, const struct handling *new)
{
	const struct callers *then = &old->callers, *now = &new->callers;

	if (strstr(old->values[SCOPE], "idempotency_user") != NULL && then->whoami != NULL &&
	    now->whoami != NULL)
		return have_same_word(then->whoami, now->whoami, "") &&
		       have_same_word(then->whoami, now->whoami, " ");
	if (strstr(old->values[SCOPE], "idempotency_caller") != NULL && then->token != NULL &&
	    now->token != NULL)
		return have_same_word(then->token, now->token, " issuer=");
	return true;
}

/*
 * Returns the arguments of the directive "set" or "idempotency_token_claim" that defines the variable, or "".
 */
static const char *
find_source(const struct block *block, const char *variable, size_t len)
{
	for (const struct directive *each = block->first; each != NULL; each = each->next)
		if ((is_same(each->name, "set") || is_same(each->name, "idempotency_token_claim")) &&
		    strncmp(each->value, variable, len) == 0 && each->value[len] == ' ' &&
		    plan_applies(each, block))
			return each->value;
	return "";
}

static bool
keeps_sources(const struct handling *old, const struct handling *new)
{
	for (const char *at = old->values[SCOPE]; (at = strchr(at, '$')) != NULL; at++) {
		size_t len = 1 + strspn(at + 1, VARIABLE_LETTERS);
		const char *now = find_source(&new->block, at, len);

		if (now[0] != '\0' && !is_same(now, find_source(&old->block, at, len)))
			return false;
	}
	return true;
}

static bool
knows_scope(const struct handling *handling, const char *scope)
{
	return is_same_scope(scope, handling->values[SCOPE]) ||
	       is_same_scope(scope, handling->values[FORMER_SCOPE]);
}

/*
 * Returns the value of the setting "caller" that gives the route's scope, such as "header Authorization".
 * Returns NULL if only nginx's variables can express the scope.
 */
static const char *
find_caller(const struct handling *handling)
{
	if (handling->block.caller == CALLER_OF_ROUTE)
		return handling->block.line->caller;
	if (handling->block.caller == CALLER_INHERITED && handling->serve->caller != NULL &&
	    plan_find(&handling->block, "idempotency_scope") == NULL)
		return handling->serve->caller;
	return is_same_scope(handling->values[SCOPE], "$http_authorization") ? "header Authorization" : NULL;
}

static bool
compare_callers(struct search *search, const struct handling *old, const struct handling *new)
{
	const char *what = "has another caller", *caller = find_caller(old);
	bool is_of_route = old->block.caller != CALLER_INHERITED || new->block.caller != CALLER_INHERITED;

	search->comparison->changes_ids |= !is_same_scope(old->values[SCOPE], new->values[SCOPE]);
	if (!keeps_lookup(old, new))
		return add_risk(
			search, what,
			"keep the old issuer or whoami, unless the new one gives each user the same name");
	if (!keeps_sources(old, new))
		return add_risk(search, what,
		                "use a new variable for the scope's new value, and keep the old scope as "
		                "former-scope");
	if (!is_same(old->values[FALLBACK_SCOPE], "off") &&
	    !is_same_scope(old->values[FALLBACK_SCOPE], new->values[FALLBACK_SCOPE]) &&
	    !knows_scope(new, old->values[FALLBACK_SCOPE]))
		return add_risk(search, "has another fallback-scope",
		                "keep the old setting until clients no longer retry earlier requests");
	if (knows_scope(new, old->values[SCOPE]))
		return true;
	return add_former_line(search, what, caller != NULL ? "former-caller" : "former-scope",
	                       caller != NULL ? caller : old->values[SCOPE],
	                       is_of_route ? new->block.line : NULL);
}

/* ---- keys ---- */

/*
 * Tells whether "key" begins with the old list of alternatives ("A or B").  A request's key is taken from the
 * first alternative that is present, so new alternatives are safe only at the end.
 */
static bool
has_alternatives(const char *key, const char *old)
{
	size_t len = strlen(old);

	return strncmp(key, old, len) == 0 &&
	       (key[len] == '\0' || strncmp(key + len, " or ", strlen(" or ")) == 0);
}

static bool
knows_key(const struct handling *handling, const char *key)
{
	return has_alternatives(handling->values[KEY], key) || is_same(handling->values[FORMER_KEY], key);
}

static bool
has_own_key(const struct handling *handling)
{
	const struct directive *key = plan_find(&handling->block, "idempotency_key");

	return handling->block.contract != NULL || (key != NULL && key->of_route);
}

static bool
compare_keys(struct search *search, const struct handling *old, const struct handling *new)
{
	const char *what = "has another key", *key = old->values[KEY];
	char *spelled = NULL;
	bool good;

	search->comparison->changes_ids |= !is_same(key, new->values[KEY]);
	if (!is_same(old->values[NAMESPACE], new->values[NAMESPACE]))
		return add_risk(search, "has another contract or namespace",
		                "keep the old setting until clients no longer retry earlier requests");
	if (serve_is_for_webhooks(old->block.contract) &&
	    !is_same(old->values[BODY_RULES], new->values[BODY_RULES]))
		return add_risk(search, "has another fingerprint-body for its events",
		                "change fingerprint-body only while no event is pending");
	if ((strstr(old->values[KEY_FORMAT], "nocase") == NULL) !=
	    (strstr(new->values[KEY_FORMAT], "nocase") == NULL))
		return add_risk(search, "changes whether keys are case-sensitive",
		                "change nocase only while no client uses capitals");
	if (knows_key(new, key))
		return true;
	if (strchr(key, '=') != NULL || strchr(key, ' ') != NULL)
		return add_risk(
			search, what,
			"keep the old source of the key, and list it first, as in \"key OLD or NEW\"");
	good = plain_spell_headers(key, &spelled) &&
	       add_former_line(search, what, "former-key", spelled,
	                       has_own_key(old) || has_own_key(new) ? new->block.line : NULL);
	free(spelled);
	return good;
}

/*
 * Reports a risk if former-caller or former-key is removed too early.  Records under the former caller or key
 * can exist until one ttl after the change.
 */
static bool
compare_former_values(struct search *search, const struct handling *old, const struct handling *new)
{
	const char *scope = old->values[FORMER_SCOPE], *key = old->values[FORMER_KEY];
	uint64_t ttl_ms;

	if (!idem_read_time(old->values[TTL], &ttl_ms) || search->changed_ago_ms >= ttl_ms)
		return true;
	if (!is_same(scope, "off") && !knows_scope(new, scope))
		return add_risk(search, "loses its former caller",
		                "keep former-caller until one ttl has passed since the change");
	return is_same(key, "off") || knows_key(new, key) ||
	       add_risk(search, "loses its former key",
	                "keep former-key until one ttl has passed since the change");
}

/* ---- the whole request ---- */

/*
 * Tells whether the new value of the setting "jsonrpc" still guards the calls that the old value guards.
 * Each value lists the guarded JSON-RPC methods, or is "off".
 */
static bool
keeps_calls(const char *old, const char *new)
{
	if (is_same(new, "off") || is_same(old, "off"))
		return is_same(new, old);
	for (size_t len; *old != '\0'; old += len + strspn(old + len, " ")) {
		len = strcspn(old, " ");
		if (!is_listed(new, old, len))
			return false;
	}
	return true;
}

static bool
cuts_ttl_short(const struct handling *old, const struct handling *new)
{
	uint64_t old_ms, new_ms;

	return idem_read_time(old->values[TTL], &old_ms) && idem_read_time(new->values[TTL], &new_ms) &&
	       new_ms < old_ms && new_ms <= TTL_MIN_MS;
}

static bool
compare_handlings(struct search *search, const struct handling *old, const struct handling *new)
{
	if (!old->is_guarded || old->is_observed)
		return true;
	if (!new->is_guarded) {
		char *cure = NULL;
		bool good = set_text(&cure, "keep guarding %s until its clients no longer retry",
		                     search->pattern) &&
		            add_risk(search, "is no longer guarded", cure);

		free(cure);
		return good;
	}
	if (!keeps_calls(old->values[CALLS], new->values[CALLS]))
		return add_risk(search, "guards other JSON-RPC methods",
		                "keep the old methods in jsonrpc until their clients no longer retry");
	if (cuts_ttl_short(old, new) &&
	    !add_risk(search, "keeps its keys for a minute or less", "set a ttl such as 24h"))
		return false;
	if (new->is_observed)
		return add_risk(search, "is only observed",
		                "keep \"observe off\", unless the guard itself does harm");
	if (plan_is_checkout(&old->block) && !plan_is_checkout(&new->block))
		return add_risk(search, "no longer guards its carts", "keep contract=checkout");
	if (plan_stops_double_submits(&old->block) && !plan_stops_double_submits(&new->block) &&
	    !plan_is_checkout(&new->block))
		return add_risk(search, "no longer stops double submits",
		                "keep contract=double-submit until its clients send keys");
	if (!serve_is_same_store(old->serve->store, new->serve->store) &&
	    !add_risk(
		    search, "has another store",
		    "first copy the keys with \"idem copy\", unless this is a new address of the same store"))
		return false;
	return compare_callers(search, old, new) && compare_keys(search, old, new) &&
	       compare_former_values(search, old, new);
}

bool
serve_compare_request(struct search *search, const char *path)
{
	struct handling old = {0}, new = {0};
	bool good = read_handling(&search->running, search->method, path, &old) &&
	            read_handling(&search->next, search->method, path, &new);

	good = good && compare_handlings(search, &old, &new);
	free_handling(&old);
	free_handling(&new);
	return good;
}
