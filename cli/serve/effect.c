/* Tells what a plan does with a request: which block takes it, and which value of a setting wins there. */
#include <string.h>

#include "base/bytes.h"
#include "formats/route.h"
#include "io/text.h"
#include "serve/plan.h"

static bool
takes_request(const struct route_location *location, const char *method, const char *path)
{
	const struct block *block = &location->block;

	return is_listed(location->is_for_edits ? EDITS : block->line->methods, method, strlen(method)) &&
	       idem_route_matches(block->line->pattern, idem_bytes_of(path), false) &&
	       (!location->is_partial || strncmp(path, block->path, strlen(block->path)) == 0);
}

struct block
plan_match(const struct plan *plan, const char *method, const char *path)
{
	struct idem_route_digest digest = idem_route_digest_path(idem_bytes_of(path), idem_bytes_of(path));

	for (size_t i = 0; i < plan->route_count; i++)
		if (idem_route_may_match(plan->routes[i].digest, digest) &&
		    takes_request(&plan->routes[i], method, path))
			return plan->routes[i].block;
	return plan_get_route(plan, path, true);
}

bool
plan_get_value(const struct block *route, const char *name, const char *usual, char **value)
{
	const struct directive *set = plan_find(route, name);

	if (set != NULL && !plan_contract_overrides(route, set))
		return set_text(value, "%s", set->value);
	return set_text(value, "%s", usual) && serve_get_contract_value(route->contract, name, value);
}

bool
plan_is_observed(const struct plan *plan, const struct block *route)
{
	const struct directive *own = plan_find(route, "idempotency");

	return own != NULL ? strstr(own->value, "observe") != NULL : strcmp(plan->serve->observe, "on") == 0;
}
