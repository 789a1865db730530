/*
 * Warns about settings that apply to more or fewer paths than they seem to.  Each warning's advice names the
 * exact paths.
 */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/plan.h"
#include "serve/warnings.h"

#define OWN_PREFIX_LEN (sizeof "idempotency_" - 1)

/*
 * Appends to *cure the line that sets name to value for the contract.  Returns false after
 * logging the reason.
 */
static bool
add_cure(char **cure, const struct directive *contract, const char *name, const char *value)
{
	const char *before = *cure != NULL ? *cure : "", *space = *cure != NULL ? " " : "";

	return set_text(cure, "%s%s\"set contract %.*s %s=%s\"", before, space, (int)contract->path_len,
	                contract->path, name, value);
}

/*
 * Returns the route's value of the directive "name", or "option" if there is no such directive.  Returns NULL
 * if the value is "off", or is not inherited from outside the contract's path.
 */
static const char *
inherited(const struct block *route, const char *name, const char *option)
{
	const struct directive *found = plan_find(route, name);
	const char *value = found != NULL ? found->value : option;

	if (found != NULL && found->path_len >= route->contract->path_len)
		return NULL;
	return value != NULL && strcmp(value, "off") != 0 ? value : NULL;
}

static const char *
describe_refusal(bool needs_token)
{
	if (needs_token)
		return "get 401 unless they carry a token\nnone";
	return "are refused if their scope is empty\nno credentials";
}

/*
 * Warns if a contract for webhooks inherits the API's login.  Senders of webhooks sign their deliveries, and
 * seldom have the credentials of the API's callers.
 */
static bool
note_inherited_callers(struct serve *serve, const struct block *route)
{
	const struct directive *contract = route->contract;
	const char *scope = inherited(route, "idempotency_scope", serve->scope);
	bool token = inherited(route, "idempotency_token", serve->token) != NULL, good;
	bool user = scope != NULL && strstr(scope, "idempotency_user") != NULL;
	char *cure = NULL;

	if (!serve_is_for_webhooks(contract) || serve->caller != NULL ||
	    (!token && !user && (scope == NULL || !serve_split_scope(scope).required)))
		return true;
	/*
	 * Build the warning's advice.  It must override the inherited scopes too: with "token=off", nginx
	 * refuses a fallback scope, and any scope that uses the token's claims.
	 */
	good = (!token || add_cure(&cure, contract, "token", "off")) &&
	       (inherited(route, "idempotency_whoami", NULL) == NULL ||
	        add_cure(&cure, contract, "whoami", "off")) &&
	       (scope == NULL || add_cure(&cure, contract, "scope", "$host")) &&
	       (inherited(route, "idempotency_fallback_scope", NULL) == NULL ||
	        add_cure(&cure, contract, "fallback_scope", "off")) &&
	       ((!token && !user) || inherited(route, "idempotency_former_scope", NULL) == NULL ||
	        add_cure(&cure, contract, "former_scope", "off")) &&
	       serve_warn(serve, IDEM_WARN_WEBHOOKS_REFUSED, "%.*s\n%s\n%s", (int)contract->path_len,
	                  contract->path, describe_refusal(token), cure);
	free(cure);
	return good;
}

/* Warns if a "route" line for webhooks inherits the API's login. */
static bool
note_route_callers(struct serve *serve, const struct plan *plan, const struct block *route)
{
	struct callers callers = plan_get_callers(plan, route);

	if (!route->guarded || route->caller != CALLER_INHERITED || !serve_is_for_webhooks(route->contract))
		return true;
	if (callers.token == NULL && (callers.scope == NULL || !serve_split_scope(callers.scope).required))
		return true;
	return serve_warn(serve, IDEM_WARN_WEBHOOKS_REFUSED, "%s\n%s\ncaller=shared to the route",
	                  route->line->pattern, describe_refusal(callers.token != NULL));
}

static bool
has_guarded_post(const struct plan *plan)
{
	for (size_t i = 0; i < plan->route_count; i++) {
		const struct block *route = &plan->routes[i].block;

		if (plan_stops_double_submits(route) &&
		    is_listed(route->line->methods, "POST", strlen("POST")))
			return true;
	}
	return false;
}

/* Warns if a "route" line has settings against double submits that have no effect. */
static bool
note_double_submits(struct serve *serve, const struct plan *plan, const struct block *route)
{
	const struct directive *window = plan_find(route, "idempotency_window");
	const struct route *line = route->line;

	if (!plan_stops_double_submits(route))
		return window == NULL || !window->of_route || plan_is_checkout(route) ||
		       words_add(&serve->notes,
		                 "window= has no effect on %s, which does not stop double submits: add "
		                 "contract=double-submit",
		                 line->name);
	/*
	 * Warn only about a caller= on the route's own line.  A gateway-wide "caller" may be meant for other
	 * routes, and is mentioned in the start-up summary instead.
	 */
	if (route->caller == CALLER_OF_ROUTE && plan_shares_submits(plan, route))
		return words_add(&serve->notes,
		                 "on %s, " SHARED_SUBMITS ": remove caller=shared, or verify each client, "
		                 "as with caller=\"oidc ISSUER\"",
		                 line->name);
	/*
	 * Only a POST can be a double submit.  Any other method only ends the time window in which a repeated
	 * POST counts as a duplicate.
	 */
	return route->contract == NULL || !route->contract->of_route ||
	       is_listed(line->methods, "POST", strlen("POST")) || has_guarded_post(plan) ||
	       words_add(&serve->notes,
	                 "the contract of %s stops no double submit, because only a POST can be a double "
	                 "submit, and the route does not guard POST",
	                 line->name);
}

/*
 * Warns if the route's contract overrides the directive.  On a command line, a gateway-wide setting looks as
 * if it also applied to the contract's paths.
 */
static bool
note_overridden(struct serve *serve, const struct block *route, const struct directive *directive)
{
	const struct directive *contract = route->contract;
	const char *name;
	char *cure = NULL;
	bool good;

	if (!plan_contract_overrides(route, directive) || plan_is_overridden(route, directive))
		return true;
	name = directive->name + OWN_PREFIX_LEN;
	/*
	 * For webhooks, do not advise overriding the contract's namespace.  Without that namespace, they
	 * would need a scope.
	 */
	if (serve_is_for_webhooks(contract) && strcmp(name, "namespace") == 0)
		return words_add(
			&serve->notes,
			"the setting namespace does not apply under %.*s, because the contract sets it",

			(int)contract->path_len, contract->path);
	good = add_cure(&cure, contract, name, directive->value) &&
	       serve_warn(serve, IDEM_WARN_CONTRACT_OVERRIDES, "%.*s\n%s\n%s", (int)contract->path_len,
	                  contract->path, name, cure);
	free(cure);
	return good;
}

/*
 * Tells whether the route is the location at its contract's own path.  Each contract with a path has one such
 * location.
 */
static bool
is_start_of_contract(const struct block *route)
{
	return route->contract != NULL && route->contract->path_len > 0 &&
	       strlen(route->path) == route->contract->path_len + plan_needs_boundary(route->contract);
}

static bool
note_contract(struct serve *serve, struct block route)
{
	bool good;

	/* Treat the route as guarded, because a --guard may cover a subpath of the contract's path. */
	route.guarded = true;
	good = note_inherited_callers(serve, &route);
	for (const struct directive *each = route.first; good && each != NULL; each = each->next)
		good = !plan_applies(each, &route) || note_overridden(serve, &route, each);
	return good;
}

/* Tells whether the directive lets in anonymous callers, or callers whose token is not verified. */
static bool
admits_anybody(const struct directive *directive)
{
	if (strcmp(directive->name, "idempotency_token") == 0)
		return strcmp(directive->value, "off") == 0;
	return !serve_split_scope(directive->value).required || strstr(directive->value, "$host") != NULL;
}

/*
 * Returns the route's directive of this name, if it comes from a --set for a path and admits_anybody() is
 * true for it.  Otherwise returns NULL.
 */
static const struct directive *
find_permissive(const struct block *route, const char *name)
{
	const struct directive *found = plan_find(route, name);

	return found != NULL && found->path_len > 0 && !found->in_contract && admits_anybody(found) ? found
	                                                                                            : NULL;
}

/*
 * Warns that a directive meant for the contract's webhooks also applies to "exposed", a path without a
 * contract for webhooks.
 */
static bool
warn_of_escape(struct serve *serve, const struct directive *contract, const struct directive *directive,
               const char *exposed)
{
	const char *name = directive->name + OWN_PREFIX_LEN;
	char *cure = NULL;
	bool good;

	/*
	 * Do not warn if the setting uses a header, and its path is shorter than the contract's.  Such a
	 * setting is meant for the rest of the API, and not for the webhooks.
	 */
	if (directive->path_len < contract->path_len && strstr(directive->value, "$http_") != NULL)
		return true;
	good = add_cure(&cure, contract, name, directive->value) &&
	       serve_warn(serve, IDEM_WARN_SETTING_ESCAPES, "%.*s\n%s\n%s*\n%s", (int)directive->path_len,
	                  directive->path, name, exposed, cure);
	free(cure);
	return good;
}

/*
 * Warns if a --set that turns authentication off for a webhook path also turns it off for other paths of the
 * API.
 */
static bool
note_escaped(struct serve *serve, const struct plan *plan, const char *name)
{
	const char **exposed = calloc(plan->count, sizeof *exposed);
	bool good = true;

	if (exposed == NULL)
		return out_of_memory();
	for (size_t i = 0; i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);
		const struct directive *found = find_permissive(&route, name);

		if (found != NULL && !serve_is_for_webhooks(route.contract))
			exposed[found->number] = route.path;
	}
	for (size_t i = 0; good && i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);
		const struct directive *found = find_permissive(&route, name);

		if (found != NULL && exposed[found->number] != NULL && is_start_of_contract(&route) &&
		    serve_is_for_webhooks(route.contract))
			good = warn_of_escape(serve, route.contract, found, exposed[found->number]);
	}
	free(exposed);
	return good;
}

/*
 * Warns if "/orders/" is guarded but "/orders" is not.  The guard normally covers both, unless a --set gives
 * "/orders" a location of its own.
 */
static bool
note_unguarded_twin(struct serve *serve, const struct plan *plan, const struct block *longer)
{
	size_t len = strlen(longer->path);
	char *shorter = NULL;
	struct block route;
	bool good;

	if (!longer->guarded || len == 1 || longer->path[len - 1] != '/' ||
	    lookup_get(&plan->listed, longer->path, len - 1) == NULL)
		return true;
	if (!set_text(&shorter, "%.*s", (int)len - 1, longer->path))
		return false;
	route = plan_get_route(plan, shorter, true);
	good = route.guarded || plan_find(&route, "idempotency") != NULL ||
	       plan_differs_from_prefix(plan, &route) ||
	       serve_warn(serve, IDEM_WARN_SLASHLESS_UNGUARDED, "%s", shorter);
	free(shorter);
	return good;
}

static bool
uses(const struct block *route, const struct directive *directive)
{
	const struct directive *each = route->first;

	while (each != NULL && each != directive)
		each = each->next;
	return each != NULL && plan_applies(directive, route) && !plan_contract_overrides(route, directive) &&
	       !plan_is_overridden(route, directive);
}

static bool
is_used(const struct plan *plan, const struct directive *directive)
{
	for (size_t i = 0; i < plan->route_count; i++)
		if (uses(&plan->routes[i].block, directive))
			return true;
	for (size_t i = 0; i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);

		if (uses(&route, directive))
			return true;
	}
	return false;
}

/*
 * Warns about each setting from outside the "route" line that has no effect: this route's contract overrides
 * the setting, and no other route uses it.
 */
static bool
note_unused(struct serve *serve, const struct plan *plan, const struct block *route, bool *is_judged)
{
	bool good = true;

	if (route->contract == NULL || !route->contract->of_route)
		return true;
	for (const struct directive *each = route->first; good && each != NULL; each = each->next) {
		char *value = NULL;

		if (each->of_route || each->is_default || is_judged[each->number] ||
		    !plan_applies(each, route) || !plan_contract_overrides(route, each) ||
		    plan_is_overridden(route, each))
			continue;
		good = serve_get_contract_value(route->contract, each->name, &value);
		is_judged[each->number] = value == NULL || strcmp(value, each->value) != 0;
		if (good && is_judged[each->number] && !is_used(plan, each))
			good = words_add(&serve->notes,
			                 "the setting %s has no effect, because the contract of %s sets it: "
			                 "write %s=\"...\" on that route's line",
			                 each->name + OWN_PREFIX_LEN, route->line->name,
			                 each->name + OWN_PREFIX_LEN);
		free(value);
	}
	return good;
}

static bool
note_unused_settings(struct serve *serve, const struct plan *plan)
{
	bool *is_judged = calloc(plan->count, sizeof *is_judged), good = true;

	if (is_judged == NULL)
		return out_of_memory();
	for (size_t i = 0; good && i < plan->route_count; i++)
		good = note_unused(serve, plan, &plan->routes[i].block, is_judged);
	free(is_judged);
	return good;
}

static bool
note_route(struct serve *serve, const struct plan *plan, const struct route_location *location)
{
	return note_route_callers(serve, plan, &location->block) &&
	       (location->is_for_edits || note_double_submits(serve, plan, &location->block));
}

bool
serve_note_routes(struct serve *serve)
{
	struct plan plan;
	bool good = plan_make(&plan, serve);

	for (size_t i = 0; good && i < plan.paths.count; i++) {
		struct block route = plan_get_route(&plan, plan.paths.all[i], false);

		good = (!is_start_of_contract(&route) || note_contract(serve, route)) &&
		       note_unguarded_twin(serve, &plan, &route);
	}
	for (size_t i = 0; good && i < plan.route_count; i++)
		good = plan.routes[i].is_partial || note_route(serve, &plan, &plan.routes[i]);
	good = good && note_unused_settings(serve, &plan);
	good = good && (serve_can_verify(serve) ||
	                serve_warn(serve, IDEM_WARN_UPSTREAM_UNNAMED, "\n%s", serve->upstreams.all[0]));
	good = good && note_escaped(serve, &plan, "idempotency_token") &&
	       note_escaped(serve, &plan, "idempotency_scope");
	plan_free(&plan);
	return good;
}
