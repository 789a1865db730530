/*
 * Finds the changes of settings after which a gateway would execute a retry instead of replaying the
 * response.
 *
 * It makes a sample request for each route and guarded path of the running and the new configuration.  Then
 * risks.c compares how the two handle that request.
 */
#include <stdlib.h>
#include <string.h>

#include "io/text.h"
#include "serve/risks.h"

/* Fills a parameter in a sample path.  No route's pattern contains this text. */
#define SAMPLE "<>"
/* Stands for the rest of a path.  It is deeper than any route, so only a wildcard or a prefix matches it. */
#define REST_SAMPLE "<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>/<>"

static bool
compare_methods(struct search *search, const char *methods, const char *path, const char *pattern)
{
	bool good = true;

	search->pattern = pattern;
	for (size_t len; good && *methods != '\0'; methods += len + (methods[len] != '\0')) {
		len = strcspn(methods, " ,");
		(void)snprintf(search->method, sizeof search->method, "%.*s", (int)len, methods);
		good = serve_compare_request(search, path);
	}
	return good;
}

/*
 * Makes a path that "pattern" matches.  Fills the parameters from the pattern "other", so that the path
 * matches both patterns if possible.
 */
static bool
make_sample(const char *pattern, const char *other, char **path)
{
	static const char *const fillers[] = {
		[IDEM_ROUTE_TEXT] = "", [IDEM_ROUTE_PARAMETER] = SAMPLE, [IDEM_ROUTE_REST] = REST_SAMPLE};
	struct idem_route_segment own = {0}, theirs = {0};
	bool good = set_text(path, "%s", "");

	while (good) {
		bool has_own = idem_route_next(&pattern, &own), has_theirs = idem_route_next(&other, &theirs);
		const struct idem_route_segment *chosen =
			has_theirs && theirs.kind < own.kind ? &theirs : &own;

		if (!has_own && (!has_theirs || own.kind != IDEM_ROUTE_REST))
			break;
		if (!has_own)
			chosen = &theirs;
		good = set_text(path, "%s/%.*s%s%.*s", *path, (int)chosen->before.len,
		                chosen->before.len > 0 ? (const char *)chosen->before.data : "",
		                fillers[chosen->kind], (int)chosen->after.len,
		                chosen->after.len > 0 ? (const char *)chosen->after.data : "");
	}
	return good && (**path != '\0' || set_text(path, "/"));
}

/*
 * Compares the running plan with the next one, for a sample request of the route.  A new or removed route can
 * overlap with an unchanged route, so each overlap gets a sample too.
 */
static bool
compare_route(struct search *search, const struct route *route, const struct plan *other, bool is_changed)
{
	struct idem_route_digest digest = idem_route_digest_pattern(route->pattern);
	char *path = NULL;
	bool good = make_sample(route->pattern, "", &path) &&
	            compare_methods(search, route->methods, path, route->pattern);

	for (size_t i = 0; good && is_changed && i < other->route_count; i++)
		if (idem_route_may_match(other->routes[i].digest, digest))
			good = make_sample(route->pattern, other->routes[i].block.line->pattern, &path) &&
			       compare_methods(search, route->methods, path, route->pattern);
	free(path);
	return good;
}

static bool
compare_prefix(struct search *search, const char *prefix, size_t len)
{
	char *path = NULL, *pattern = NULL;
	bool good = set_text(&path, "%.*s" REST_SAMPLE, (int)len, prefix) &&
	            set_text(&pattern, "%.*s*", (int)len, prefix) &&
	            compare_methods(search, IDEM_ROUTE_METHODS, path, pattern);

	free(path);
	free(pattern);
	return good;
}

static bool
compare_samples(struct search *search, const struct plan *plan, const struct plan *other)
{
	struct lookup kept = {0};
	bool good = lookup_add_words(&kept, &other->serve->routes);

	for (size_t i = 0; good && i < plan->serve->routes.count; i++) {
		const struct route *route = &plan->serve->sorted_routes[i];

		good = compare_route(search, route, other,
		                     lookup_get(&kept, route->text, strlen(route->text)) == NULL);
	}
	lookup_free(&kept);
	for (size_t i = 0; good && i < plan->paths.count; i++)
		good = compare_prefix(search, plan->paths.all[i], strlen(plan->paths.all[i]));
	for (const struct directive *each = plan->all; each < plan->all + plan->count; each++)
		for (const char *at = each->value;
		     good && strcmp(each->name, "idempotency_methods") == 0 && (at = strchr(at, '=')) != NULL;
		     at++)
			good = compare_prefix(search, at + 1, strcspn(at + 1, " "));
	return good;
}

bool
serve_find_risks(const struct serve *running, const struct serve *next, uint64_t changed_ago_ms,
                 struct comparison *comparison)
{
	struct search search = {.changed_ago_ms = changed_ago_ms, .comparison = comparison};
	bool good = plan_make(&search.running, running) && plan_make(&search.next, next) &&
	            compare_samples(&search, &search.running, &search.next) &&
	            compare_samples(&search, &search.next, &search.running);

	plan_free(&search.running);
	plan_free(&search.next);
	lookup_free(&search.cures);
	return good;
}
