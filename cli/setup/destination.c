/* Shows where routes are sent, and finds a prefix that both the upstream and a route have. */
#include <string.h>

#include "io/text.h"
#include "serve/plan.h"
#include "setup/probe.h"

enum { ROUTES_SHOWN = 6 };

const char *
destination_find_doubled(const char *url, const char *path)
{
	struct serve_upstream upstream;

	if (!serve_read_upstream(url, &upstream))
		return NULL;
	for (size_t at = 0; at < upstream.path_len; at++) {
		size_t len = upstream.path_len - at;

		if (upstream.path[at] == '/' && strncmp(upstream.path + at, path, len) == 0 &&
		    strchr("/?", path[len]) != NULL)
			return pool_copy(path, len);
	}
	return NULL;
}

const char *
destination_join(const char *url, const char *path)
{
	struct serve_upstream upstream;

	if (!serve_read_upstream(url, &upstream))
		return path;
	return pool_printf("%.*s%s%s", (int)(upstream.path + upstream.path_len - url), url,
	                   strncmp(upstream.server, "unix:", 5) == 0 ? ":" : "", path);
}

struct listing {
	struct findings *findings;
	const char *upstream;
	size_t shown, left_out, doubled;
};

static void
show_one(struct listing *listing, const char *name, const char *pattern, const struct block *block)
{
	const char *doubled = destination_find_doubled(listing->upstream, pattern);
	const char *url = destination_join(listing->upstream, pattern),
		   *remark = serve_explain_pattern(pattern);

	if (plan_has_own_backend(block))
		return;
	if (doubled != NULL) {
		if (listing->doubled++ < ROUTES_SHOWN)
			found_warning(
				listing->findings,
				pool_printf(
					"unless the API has that path, remove %s from the line \"upstream\"",
					doubled),
				"%s is sent to %s, which contains the prefix %s twice", name, url, doubled);
		return;
	}
	if (listing->shown++ >= ROUTES_SHOWN)
		listing->left_out++;
	else if (remark != NULL)
		found_ok(listing->findings, "%s is sent to %s (%s)", name, url, remark);
	else
		found_ok(listing->findings, "%s is sent to %s", name, url);
}

void
destination_show(struct findings *findings, const struct serve *serve)
{
	struct listing listing = {.findings = findings, .upstream = serve->upstreams.all[0]};
	struct plan plan;
	bool good = plan_make(&plan, serve);

	for (size_t i = 0; good && i < plan.route_count; i++) {
		const struct route_location *route = &plan.routes[i];

		if (!route->is_partial && !route->is_for_edits)
			show_one(&listing, route->block.line->name, route->block.line->pattern,
			         &route->block);
	}
	for (size_t i = 0; good && i < serve->guards.count; i++) {
		const char *guard = serve->guards.all[i];
		struct block block = plan_get_route(&plan, guard, false);
		const char *pattern = pool_printf("%s%s*", guard, guard[strlen(guard) - 1] == '/' ? "" : "/");

		show_one(&listing, pattern, pattern, &block);
	}
	if (listing.doubled > ROUTES_SHOWN)
		found_warning(findings, NULL,
		              "other routes (%zu) are also sent to a URL that contains a prefix twice",
		              listing.doubled - ROUTES_SHOWN);
	if (listing.left_out > 0)
		found_ok(findings, "the other routes (%zu) are sent in the same way", listing.left_out);
	plan_free(&plan);
}
