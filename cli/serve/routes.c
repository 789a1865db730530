/* The locations of the API's server: one for each --guard, and for each path that has a --set. */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/plan.h"

/* Callers who do not say who they are would share their keys: so they have to. */
#define DEFAULT_SCOPE "$http_authorization required"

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

/* The path may have blanks in it: it ends before the first word of the form NAME=VALUE. */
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
	for (rest += strspn(rest, " "); *rest != '\0'; rest += strspn(rest, " ")) {
		size_t len = strcspn(rest, " ");

		(void)fputc(' ', out);
		put_quoted(out, rest, len);
		rest += len;
	}
	(void)fputs(";\n", out);
}

/* A --set for a path can switch the guard off below a --guard, or on outside of one. */
static struct block
route_of(const struct plan *plan, const char *path)
{
	const struct words *guards = &plan->serve->guards;
	struct block block = {.level = LEVEL_ROUTE, .path = path};
	const struct directive *own;

	for (size_t i = 0; i < guards->count; i++)
		block.below_guard |= strncmp(path, guards->all[i], strlen(guards->all[i])) == 0;
	own = plan_find(plan, &block, "idempotency");
	block.guarded = own != NULL ? strcmp(own->value, "off") != 0 : block.below_guard;
	return block;
}

static void
put_guard(FILE *out, const struct plan *plan, const struct block *route)
{
	const struct serve *serve = plan->serve;
	const struct directive *guard = plan_find(plan, route, "idempotency");
	const struct directive *token = plan_find(plan, route, "idempotency_token");
	const struct directive *scope = plan_find(plan, route, "idempotency_scope");
	bool has_token = token != NULL ? strcmp(token->value, "off") != 0 : serve->token != NULL;

	if (guard == NULL)
		(void)fprintf(out, "            idempotency keys%s;\n",
		              strcmp(serve->observe, "on") == 0 ? " observe" : "");
	/* An option and a --set without a path are equals, and nginx refuses to have both. */
	if (serve->token != NULL && (token == NULL || token->path_len == 0))
		put_token(out, serve->token);
	if (serve->scope != NULL && (scope == NULL || scope->path_len == 0))
		put_scope(out, serve->scope);
	else if (scope == NULL && !has_token &&
	         !serve_is_for_webhooks(plan_find(plan, route, "idempotency_contract")))
		put_scope(out, DEFAULT_SCOPE);
}

static bool
has_own_backend(const struct plan *plan, const struct block *route)
{
	static const char *const names[] = {"proxy_pass", "grpc_pass", "fastcgi_pass", "uwsgi_pass",
	                                    "scgi_pass"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (plan_find(plan, route, names[i]) != NULL)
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

static void
put_location(FILE *out, const struct plan *plan, const char *path, bool exact, struct block route)
{
	const struct serve_upstream *upstream = &plan->upstream;

	open_location(out, path, exact);
	if (route.guarded)
		put_guard(out, plan, &route);
	plan_put(out, plan, &route);
	/* A path of the upstream's comes before the request's, whatever the location. */
	if (!has_own_backend(plan, &route)) {
		(void)fprintf(out, "            %s_pass %s://api%.*s%s;\n", plan->module, upstream->scheme,
		              (int)upstream->path_len, upstream->path,
		              upstream->path_len > 0 ? "$request_uri" : "");
		/* The messages of a stream add up to one body, and nothing stores it. */
		if (upstream->grpc && !route.guarded &&
		    plan_find(plan, &route, "client_max_body_size")->is_default)
			(void)fputs("            client_max_body_size 0;\n", out);
	}
	(void)fputs("        }\n", out);
}

/*
 * Beside a location "/orders/", nginx would redirect a request for "/orders" instead of passing it on.  Most
 * frameworks route both to one handler, so it takes the longer path's rules if only those guard it.
 */
static bool
put_without_slash(FILE *out, const struct plan *plan, const struct words *paths, const char *path)
{
	const char *policy = plan->serve->policy;
	size_t len = strlen(path);
	char *shorter = NULL;
	const struct directive *inherited;
	struct block route, longer = route_of(plan, path);

	if (len == 1 || path[len - 1] != '/')
		return true;
	if (!set_text(&shorter, "%.*s", (int)len - 1, path))
		return false;
	route = route_of(plan, shorter);
	inherited = plan_find(plan, &route, "idempotency_contract");
	route.exact = true;
	if ((!words_have(paths, shorter) || plan_find(plan, &route, "idempotency_contract") != inherited) &&
	    (policy == NULL || strcmp(policy, shorter) != 0))
		put_location(out, plan, shorter, true, longer.guarded && !route.guarded ? longer : route);
	free(shorter);
	return true;
}

static bool
has_own_rules(const struct plan *plan, const struct block *route)
{
	for (size_t i = 0; i < plan->count; i++)
		if (plan->all[i].own && plan->all[i].path_len > 0 && plan_applies(&plan->all[i], route))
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

/* The page describes the first guard.  A route with rules of its own has a page below it. */
static bool
put_policies(FILE *out, const struct plan *plan, const struct words *paths)
{
	const char *policy = plan->serve->policy;
	char *page = NULL;
	bool good = true;

	if (policy == NULL)
		return true;
	put_policy(out, policy, plan->serve->guards.all[0]);
	for (size_t i = 1; good && i < paths->count; i++) {
		struct block route = route_of(plan, paths->all[i]);

		if (!route.guarded || !has_own_rules(plan, &route))
			continue;
		good = set_text(&page, "%s%s", policy, route.path + (policy[strlen(policy) - 1] == '/'));
		if (good)
			put_policy(out, page, route.path);
	}
	free(page);
	return good;
}

static bool
add_path(struct words *paths, const char *text, size_t len, bool slash)
{
	char *path = NULL;
	bool good = set_text(&path, "%.*s%s", (int)len, text, slash ? "/" : "") &&
	            (words_have(paths, path) || words_add(paths, "%s", path));

	free(path);
	return good;
}

static bool
list_paths(const struct plan *plan, struct words *paths)
{
	const struct words *guards = &plan->serve->guards;
	bool good = true;

	for (size_t i = 0; good && i < guards->count; i++)
		good = add_path(paths, guards->all[i], strlen(guards->all[i]), false);
	for (size_t i = 0; good && i < plan->count; i++)
		good = plan->all[i].path_len == 0 || add_path(paths, plan->all[i].path, plan->all[i].path_len,
		                                              plan_needs_boundary(&plan->all[i]));
	return good && add_path(paths, "/", 1, false);
}

/* False, said why: the operator would believe that a path is guarded. */
static bool
has_effect(const struct plan *plan, const struct words *paths, const struct directive *directive)
{
	int len = (int)directive->path_len;

	for (size_t i = 0; i < paths->count; i++) {
		struct block route = route_of(plan, paths->all[i]);

		if (plan_applies(directive, &route))
			return true;
	}
	say("%s is set for %.*s, which is not guarded: add --guard %.*s", directive->name, len,
	    directive->path, len, directive->path);
	return false;
}

/* False, said why: "idempotency off" of a shorter path would be inherited. */
static bool
stays_guarded(const struct plan *plan, const char *guard)
{
	struct block route = route_of(plan, guard);
	const struct directive *own = plan_find(plan, &route, "idempotency");

	if (own == NULL || strcmp(own->value, "off") != 0)
		return true;
	say("--guard %s contradicts --set '%.*s idempotency=off': remove one, or use --set '%s "
	    "idempotency=keys'",
	    guard, (int)own->path_len, own->path, guard);
	return false;
}

/* False, said why: nginx puts the path of a proxy_pass in place of the location's, which is longer here. */
static bool
keeps_its_path(const struct plan *plan, const struct block *route)
{
	const struct directive *pass = plan_find(plan, route, "proxy_pass");
	const char *host = pass != NULL ? strstr(pass->value, "://") : NULL;

	if (host == NULL || pass->path_len == 0 || pass->path_len == strlen(route->path) ||
	    strchr(host, '$') != NULL ||
	    (strncmp(host, "://unix:", 8) == 0 ? strstr(host + 8, ":/") : strchr(host + 3, '/')) == NULL)
		return true;
	say("--set: the proxy_pass of %.*s has a path, which would replace all of %s: give %s a proxy_pass "
	    "of its own",
	    (int)pass->path_len, pass->path, route->path, route->path);
	return false;
}

bool
plan_put_routes(FILE *out, const struct plan *plan)
{
	struct words paths = {0};
	bool good = list_paths(plan, &paths);

	for (size_t i = 0; good && i < plan->serve->guards.count; i++)
		good = stays_guarded(plan, plan->serve->guards.all[i]);
	for (size_t i = 0; good && i < plan->count; i++)
		good = plan->all[i].path_len == 0 || has_effect(plan, &paths, &plan->all[i]);
	for (size_t i = 0; good && i < paths.count; i++) {
		struct block route = route_of(plan, paths.all[i]);

		put_location(out, plan, route.path, false, route);
		good = keeps_its_path(plan, &route) && put_without_slash(out, plan, &paths, paths.all[i]);
	}
	good = good && put_policies(out, plan, &paths);
	words_free(&paths);
	return good;
}
