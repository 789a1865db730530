/* The locations of the API's server: one for each --route, each --guard, and each path that has a --set. */
#include <stdlib.h>
#include <string.h>

#include "formats/route.h"
#include "io/message.h"
#include "io/text.h"
#include "serve/plan.h"

static void
put_scope(FILE *out, const char *text)
{
	struct serve_scope scope = serve_split_scope(text);

	(void)fputs("            idempotency_scope ", out);
	if (scope.quoted)
		(void)fwrite(scope.expression, 1, scope.len, out);
	else
		put_quoted(out, scope.expression, scope.len);
	(void)fprintf(out, "%s%s;\n", scope.required ? " required" : "", scope.trust);
}

/* Writes each word of the text as a quoted argument, and then the directive's final ";". */
static void
put_words(FILE *out, const char *text)
{
	for (text += strspn(text, " \t"); *text != '\0'; text += strspn(text, " \t")) {
		size_t len = strcspn(text, " \t");

		(void)fputc(' ', out);
		put_quoted(out, text, len);
		text += len;
	}
	(void)fputs(";\n", out);
}

/*
 * Writes the directive idempotency_token.  The text begins with the path of the file of signing keys, which
 * may contain spaces.  That path ends before the first word of the form NAME=VALUE.
 */
static void
put_token(FILE *out, const char *text)
{
	const char *rest = text;

	for (; *rest != '\0'; rest++) {
		const char *word = rest + strspn(rest, " ");

		if (word > rest && word[strspn(word, "abcdefghijklmnopqrstuvwxyz")] == '=')
			break;
	}
	(void)fputs("            idempotency_token ", out);
	put_quoted(out, text, (size_t)(rest - text));
	put_words(out, rest);
}

static const char *
unless_off(const struct directive *directive, const char *option)
{
	if (directive == NULL)
		return option;
	return strcmp(directive->value, "off") != 0 ? directive->value : NULL;
}

/* Returns --scope, --token and --whoami.  All three are NULL if the route does not inherit its caller. */
static struct callers
get_options(const struct serve *serve, const struct block *route)
{
	if (route->caller != CALLER_INHERITED)
		return (struct callers){0};
	return (struct callers){.scope = serve->scope, .token = serve->token, .whoami = serve->whoami};
}

struct callers
plan_get_callers(const struct plan *plan, const struct block *route)
{
	const struct directive *scope = plan_find(route, "idempotency_scope");
	const struct directive *former = plan_find(route, "idempotency_former_scope");
	const struct directive *token = plan_find(route, "idempotency_token");
	bool webhooks = serve_is_for_webhooks(route->contract), asks;
	struct callers options = get_options(plan->serve, route);
	struct callers callers = {.scope = scope != NULL ? scope->value : options.scope,
	                          .token = unless_off(token, options.token)};

	/*
	 * --whoami applies if the scope or the former scope uses $idempotency_user.  Otherwise it applies to
	 * all routes except webhooks and paths with their own scope or token.
	 */
	asks = (callers.scope != NULL && strstr(callers.scope, "idempotency_user") != NULL) ||
	       (former != NULL && strstr(former->value, "idempotency_user") != NULL) ||
	       (!webhooks && (scope == NULL || scope->path_len == 0) &&
	        (unless_off(token, NULL) == NULL || token->path_len == 0));
	callers.whoami = unless_off(plan_find(route, "idempotency_whoami"), asks ? options.whoami : NULL);
	callers.by_default =
		callers.scope == NULL && callers.token == NULL && callers.whoami == NULL && !webhooks;
	return callers;
}

static void
put_guard(FILE *out, const struct plan *plan, const struct block *route)
{
	const struct serve *serve = plan->serve;
	const struct directive *guard = plan_find(route, "idempotency");
	const struct directive *token = plan_find(route, "idempotency_token");
	const struct directive *scope = plan_find(route, "idempotency_scope");
	struct callers callers = plan_get_callers(plan, route), options = get_options(serve, route);

	if (guard == NULL)
		(void)fprintf(out, "            idempotency keys%s;\n",
		              strcmp(serve->observe, "on") == 0 ? " observe" : "");
	/*
	 * The options --token and --scope have the same precedence as a --set without a path.  If an option
	 * and such a --set are both given, both are written, and nginx refuses the duplicate.
	 */
	if (options.token != NULL && (token == NULL || token->path_len == 0))
		put_token(out, options.token);
	if (options.scope != NULL && (scope == NULL || scope->path_len == 0))
		put_scope(out, options.scope);
	else if (callers.by_default && plan_find(route, "idempotency_anonymous") == NULL)
		put_scope(out, "$http_authorization required");
	if (callers.whoami != NULL && callers.whoami == serve->whoami) {
		(void)fputs("            idempotency_whoami", out);
		put_words(out, serve->whoami);
	}
}

/* Tells whether the route has this scope from a "caller" line or parameter. */
static bool
has_caller_scope(const struct plan *plan, const struct block *route, const char *wanted)
{
	const char *scope = plan_get_callers(plan, route).scope;
	bool is_from_caller = route->caller == CALLER_OF_ROUTE ||
	                      (plan->serve->caller != NULL && scope == plan->serve->scope);

	return scope != NULL && is_from_caller && strcmp(scope, wanted) == 0;
}

/*
 * Returns the code of a warning to silence, or NULL.  The module refuses a scope that names only the
 * host, but with "caller shared tenant=host" that scope is intended.
 */
static const char *
find_expected_warning(const struct plan *plan, const struct block *route)
{
	return has_caller_scope(plan, route, "$host") ? "scope-is-place" : NULL;
}

bool
plan_shares_submits(const struct plan *plan, const struct block *route)
{
	return plan_stops_double_submits(route) &&
	       (has_caller_scope(plan, route, "shared") || has_caller_scope(plan, route, "$host"));
}

bool
plan_has_own_backend(const struct block *route)
{
	static const char *const names[] = {"proxy_pass", "grpc_pass", "fastcgi_pass", "uwsgi_pass",
	                                    "scgi_pass"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (plan_find(route, names[i]) != NULL)
			return true;
	return false;
}

static void
open_location(FILE *out, const char *path, bool exact)
{
	(void)fputs(exact ? "\n        location = " : "\n        location ", out);
	put_quoted(out, path, strlen(path));
	(void)fputs(" {\n", out);
}

/*
 * Lifts the default limit on the bodies of an unguarded location, which only the API should limit.
 *
 * nginx applies a prefix's limit before the module chooses a route.  So if an unguarded route may take a
 * request from a guarded prefix, the module applies that prefix's limit instead.  The module also gets the
 * limit of a dry run, in which it only marks the log.
 */
static void
put_body_limit(FILE *out, const struct plan *plan, const struct block *route)
{
	const struct directive *limit = plan_find(route, "client_max_body_size");
	bool is_deferred = route->guarded && (plan_is_observed(plan, route) ||
	                                      (route->line == NULL && plan->has_unguarded_route));

	if (!limit->is_default || plan->includes_body_limit)
		return;
	if (!route->guarded || is_deferred)
		(void)fputs("            client_max_body_size 0;\n", out);
	if (is_deferred)
		(void)fprintf(out, "            idem_serve_max_body %s;\n", limit->value);
}

/* A read timeout that the operator has set by its directive also ends a quiet stream. */
static void
put_stream_timeout(FILE *out, const struct plan *plan, const struct block *route)
{
	static const char *const names[] = {"proxy_read_timeout", "grpc_read_timeout", "fastcgi_read_timeout",
	                                    "uwsgi_read_timeout", "scgi_read_timeout"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		const struct directive *timeout = plan_find(route, names[i]);

		if (timeout != nullptr && !words_have(&plan->options, timeout->text)) {
			(void)fputs("            idem_serve_keep_streams off;\n", out);
			return;
		}
	}
}

static void
finish_location(FILE *out, const struct plan *plan, struct block route)
{
	const struct serve_upstream *upstream = &plan->upstream;

	if (route.guarded) {
		put_guard(out, plan, &route);
		route.silenced = find_expected_warning(plan, &route);
	}
	plan_put(out, plan, &route);
	put_body_limit(out, plan, &route);
	put_stream_timeout(out, plan, &route);
	/*
	 * If the upstream's URL has a path, that path is put before the request's whole URI, in every
	 * location.
	 */
	if (!plan_has_own_backend(&route))
		(void)fprintf(out, "            %s_pass %s://api%.*s%s;\n", plan->module, upstream->scheme,
		              (int)upstream->path_len, upstream->path,
		              upstream->path_len > 0 ? "$request_uri" : "");
	(void)fputs("        }\n", out);
}

static void
put_location(FILE *out, const struct plan *plan, const char *path, bool exact, struct block route)
{
	open_location(out, path, exact);
	finish_location(out, plan, route);
}

/* Writes the named location of a "route" line.  nginx/gateway/route.c sends the matching requests there. */
static bool
put_route_location(FILE *out, const struct plan *plan, size_t number)
{
	const struct route_location *location = &plan->routes[number];
	const struct route *line = location->block.line;

	if (!line->off && !location->is_partial && !location->block.guarded) {
		say("the route \"%s\" is below a path with idempotency=off: remove one of them", line->name);
		return serve_blame(plan->serve, "route", line->text);
	}
	(void)fprintf(out, "\n        location @route%zu {\n            idem_serve_route %s ", number + 1,
	              location->is_for_edits ? EDITS : line->methods);
	put_quoted(out, line->pattern, strlen(line->pattern));
	if (location->is_partial) {
		(void)fputc(' ', out);
		put_quoted(out, location->block.path, strlen(location->block.path));
	}
	(void)fputs(";\n", out);
	finish_location(out, plan, location->block);
	return true;
}

bool
plan_differs_from_prefix(const struct plan *plan, const struct block *exact)
{
	struct block prefix = plan_get_route(plan, exact->path, false);

	for (const struct directive *each = exact->first; each != NULL; each = each->next)
		if (plan_applies(each, exact) != plan_applies(each, &prefix))
			return true;
	return false;
}

/*
 * Adds an exact location "/orders" beside "/orders/".  Without it, nginx would answer "/orders" with a
 * redirect.  If only "/orders/" is guarded, "/orders" gets the same rules, because most frameworks route both
 * paths to one handler.
 */
static bool
put_without_slash(FILE *out, const struct plan *plan, const struct block *longer)
{
	const char *policy = plan->serve->policy, *path = longer->path;
	size_t len = strlen(path);
	char *shorter = NULL;
	struct block route;

	if (len == 1 || path[len - 1] != '/')
		return true;
	if (!set_text(&shorter, "%.*s", (int)len - 1, path))
		return false;
	route = plan_get_route(plan, shorter, true);
	if ((lookup_get(&plan->listed, shorter, len - 1) == NULL || plan_differs_from_prefix(plan, &route)) &&
	    (policy == NULL || strcmp(policy, shorter) != 0))
		put_location(out, plan, shorter, true, longer->guarded && !route.guarded ? *longer : route);
	free(shorter);
	return true;
}

static bool
has_own_rules(const struct block *route)
{
	for (const struct directive *each = route->first; each != NULL; each = each->next)
		if (each->own && each->path_len > 0 && plan_applies(each, route))
			return true;
	return false;
}

static void
put_policy(FILE *out, const char *page, const char *path)
{
	open_location(out, page, true);
	put_directive(out, 3, "idempotency_policy", path);
	(void)fputs("        }\n", out);
}

/*
 * Lists the paths and route patterns that get their own policy page.  These pages are served under the path
 * of --policy, and tell clients which requests are guarded.
 */
static bool
list_policies(const struct plan *plan, struct words *paths)
{
	bool good = true;

	for (size_t i = 0; good && i < plan->serve->routes.count; i++) {
		const struct route *line = &plan->serve->sorted_routes[i];

		good = line->off || words_have(paths, line->pattern) || words_add(paths, "%s", line->pattern);
	}
	for (size_t i = 1; good && i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);

		if (route.guarded && has_own_rules(&route) && !words_have(paths, route.path))
			good = words_add(paths, "%s", route.path);
	}
	return good;
}

/* Returns the first guard, or else the pattern of the first guarded route. */
static const char *
find_first_guarded(const struct serve *serve)
{
	if (serve->guards.count > 0)
		return serve->guards.all[0];
	for (size_t i = 0; i < serve->routes.count; i++)
		for (size_t n = 0; n < serve->routes.count; n++)
			if (serve->sorted_routes[n].text == serve->routes.all[i] &&
			    !serve->sorted_routes[n].off)
				return serve->sorted_routes[n].pattern;
	return "/";
}

static bool
put_policies(FILE *out, const struct plan *plan)
{
	const char *policy = plan->serve->policy;
	struct words paths = {0};
	char *page = NULL;
	bool good;

	if (policy == NULL)
		return true;
	put_policy(out, policy, find_first_guarded(plan->serve));
	good = list_policies(plan, &paths);
	for (size_t i = 0; good && i < paths.count; i++) {
		good = set_text(&page, "%s%s", policy, paths.all[i] + (policy[strlen(policy) - 1] == '/'));
		if (good && strcmp(page, policy) != 0)
			put_policy(out, page, paths.all[i]);
	}
	words_free(&paths);
	free(page);
	return good;
}

/* Finds a route that ignores the directive only because of its own caller=. Returns NULL if there is none. */
static const struct route *
find_route_with_own_caller(const struct plan *plan, const struct directive *directive)
{
	for (size_t i = 0; i < plan->route_count; i++) {
		struct block route = plan->routes[i].block;

		route.caller = CALLER_INHERITED;
		if (plan_applies(directive, &route))
			return route.line;
	}
	return NULL;
}

/* Logs an error about a directive that is set for a path, but applies to no location. */
static void
refuse_unused(const struct plan *plan, const struct directive *directive)
{
	const struct route *line = find_route_with_own_caller(plan, directive);
	int len = (int)directive->path_len;
	char *path = NULL;
	struct block route;

	/*
	 * Appends a slash to a contract's path, so that the --guard in the advice covers no paths outside the
	 * contract.
	 */
	if (!set_text(&path, "%.*s%s", len, directive->path, plan_needs_boundary(directive) ? "/" : ""))
		return;
	route = plan_get_route(plan, path, false);
	if (line != NULL)
		say("%s is set for %.*s, but the route \"%s\" has its own caller=: remove one of them",
		    directive->name, len, directive->path, line->name);
	else if (directive->in_contract &&
	         (route.contract == NULL || route.contract->path_len != directive->path_len))
		say("%s is set for the contract of %.*s, but no \"contract\" has that path: write the path "
		    "exactly as in that line",
		    directive->name, len, directive->path);
	else if (!route.guarded && plan_find(&route, "idempotency") != NULL)
		say("%s is set for %.*s, which is not guarded because of idempotency=off: remove one of them",
		    directive->name, len, directive->path);
	/*
	 * The message says where to add the guard, because guards from different sources are not merged.  For
	 * example, guards on the command line replace those in the file.
	 */
	else
		say("%s is set for %.*s, which is not guarded: add \"guard %s\" where you give the other "
		    "guards",
		    directive->name, len, directive->path, path);
	(void)serve_blame(plan->serve, "set", directive->text);
	free(path);
}

static void
mark_used(const struct block *route, bool *used)
{
	for (const struct directive *each = route->first; each != NULL; each = each->next)
		if (!each->of_route)
			used[each->number] |= plan_applies(each, route);
}

/*
 * Returns false after logging the reason if a --set for a path has no effect.  Such a --set would make the
 * operator believe that the path is guarded.
 */
static bool
all_have_effect(const struct plan *plan)
{
	bool *used = calloc(plan->count, sizeof *used), good = true;

	if (used == NULL)
		return out_of_memory();
	for (size_t i = 0; i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);

		mark_used(&route, used);
	}
	for (size_t i = 0; i < plan->route_count; i++)
		mark_used(&plan->routes[i].block, used);
	for (const struct directive *each = plan->all; good && each < plan->all + plan->count; each++) {
		good = each->path_len == 0 || used[each->number];
		if (!good)
			refuse_unused(plan, each);
	}
	free(used);
	return good;
}

/* Returns false after logging the reason if the path of this --guard has or inherits "idempotency=off". */
static bool
stays_guarded(const struct plan *plan, const char *guard)
{
	struct block route = plan_get_route(plan, guard, false);
	const struct directive *own = plan_find(&route, "idempotency");
	const char *observe = strcmp(plan->serve->observe, "on") == 0 ? " observe" : "";

	if (own == NULL || strcmp(own->value, "off") != 0)
		return true;
	/*
	 * Do not advise a --set for the guard's path if that path already has this directive, or contains a
	 * space.  Such a --set would be invalid.
	 */
	if (own->path_len == strlen(guard) || strchr(guard, ' ') != NULL)
		say("\"guard %s\" contradicts \"set %.*s idempotency=off\": remove one", guard,
		    (int)own->path_len, own->path);
	else
		say("\"guard %s\" contradicts \"set %.*s idempotency=off\": remove one, or add \"set %s "
		    "idempotency=keys%s\"",
		    guard, (int)own->path_len, own->path, guard, observe);
	return serve_blame(plan->serve, "guard", guard);
}

/*
 * Returns false after logging the reason if the route inherits a proxy_pass whose URL has a path.  nginx
 * would replace the route's whole path with the URL's path.
 */
static bool
keeps_its_path(const struct block *route)
{
	const struct directive *pass = plan_find(route, "proxy_pass");
	const char *host = pass != NULL ? strstr(pass->value, "://") : NULL;

	if (host == NULL || pass->path_len == 0 || pass->path_len == strlen(route->path) ||
	    strchr(host, '$') != NULL ||
	    (strncmp(host, "://unix:", 8) == 0 ? strstr(host + 8, ":/") : strchr(host + 3, '/')) == NULL)
		return true;
	say("set: the proxy_pass of %.*s has a path, which would replace the whole prefix %s: give %s a "
	    "proxy_pass of its own",
	    (int)pass->path_len, pass->path, route->path, route->path);
	return false;
}

/*
 * Ignores routes with a parameter or "*", because such a pattern may also match a path that is safe to probe.
 */
bool
plan_names_a_route(const struct serve *serve, const char *probe)
{
	for (const struct route *route = serve->sorted_routes;
	     route < serve->sorted_routes + serve->routes.count; route++)
		if (!route->off && strpbrk(route->pattern, "{:*") == NULL &&
		    idem_route_matches(route->pattern, (struct idem_bytes){probe, strcspn(probe, "? ")},
		                       true))
			return true;
	return false;
}

/* Logs the cause and returns false if a probe cannot work, or could do harm. */
static bool
can_probe(const struct plan *plan)
{
	for (const struct directive *each = plan->all; each < plan->all + plan->count; each++) {
		if (strcmp(each->name, "idempotency_probe") != 0 || strcmp(each->value, "off") == 0)
			continue;
		if (plan->upstream.grpc)
			say("\"probe\" sends GET, which a gRPC upstream does not answer: remove it");
		else if (plan_names_a_route(plan->serve, each->value))
			say("\"probe\" names a guarded route, whose handler may ignore the method and do its "
			    "work for each probe: name a path such as /health");
		else
			continue;
		return serve_blame(plan->serve, "set", each->text);
	}
	return true;
}

bool
plan_put_routes(FILE *out, const struct plan *plan)
{
	bool good = can_probe(plan);

	for (size_t i = 0; good && i < plan->serve->guards.count; i++)
		good = stays_guarded(plan, plan->serve->guards.all[i]);
	good = good && all_have_effect(plan);
	for (size_t i = 0; good && i < plan->paths.count; i++) {
		struct block route = plan_get_route(plan, plan->paths.all[i], false);

		put_location(out, plan, route.path, false, route);
		good = keeps_its_path(&route) && put_without_slash(out, plan, &route);
	}
	for (size_t i = 0; good && i < plan->route_count; i++)
		good = put_route_location(out, plan, i);
	return good && put_policies(out, plan);
}
