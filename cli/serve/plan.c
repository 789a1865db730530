/* Decides which directives stand in which block. */
#include "serve/plan.h"

#include <stdlib.h>
#include <string.h>

#include "io/message.h"

static size_t
specificity(const struct directive *directive)
{
	if (directive->level == LEVEL_ROUTE)
		return 4 + directive->path_len;
	return (directive->level >= LEVEL_SERVER ? 2U : 0U) + !directive->is_default;
}

/* Equals keep their order, which matters for "allow" and "deny". */
static void
insert(struct plan *plan, const struct words *texts, bool is_default)
{
	for (size_t i = 0; i < texts->count; i++) {
		struct directive directive = serve_parse_directive(texts->all[i]);
		size_t at = plan->count++;

		directive.is_default = is_default;
		for (; at > 0 && specificity(&plan->all[at - 1]) < specificity(&directive); at--)
			plan->all[at] = plan->all[at - 1];
		plan->all[at] = directive;
	}
}

bool
plan_make(struct plan *plan, const struct serve *serve)
{
	*plan = (struct plan){.serve = serve};
	if (!serve_read_upstreams(serve, &plan->upstream))
		return false;
	plan->module = plan->upstream.grpc ? "grpc" : "proxy";
	if (!plan_add_builtin(plan))
		return false;
	plan->all = calloc(plan->options.count + serve->sets.count + plan->defaults.count, sizeof *plan->all);
	if (plan->all == NULL)
		return out_of_memory();
	insert(plan, &serve->sets, false);
	insert(plan, &plan->options, false);
	insert(plan, &plan->defaults, true);
	return true;
}

void
plan_free(struct plan *plan)
{
	words_free(&plan->defaults);
	words_free(&plan->options);
	free(plan->all);
}

bool
plan_needs_boundary(const struct directive *directive)
{
	return directive->path_len > 0 && directive->path[directive->path_len - 1] != '/' &&
	       strcmp(directive->name, "idempotency_contract") == 0;
}

static bool
covers_path(const struct directive *directive, const struct block *route)
{
	size_t len = directive->path_len;

	return strncmp(route->path, directive->path, len) == 0 &&
	       (!plan_needs_boundary(directive) || route->path[len] == '/' ||
	        (route->path[len] == '\0' && route->exact));
}

bool
plan_applies(const struct directive *directive, const struct block *block)
{
	bool route = block->level == LEVEL_ROUTE;

	switch (directive->level) {
	case LEVEL_HTTP:
		return block->level == LEVEL_HTTP || block->level >= LEVEL_SERVER;
	case LEVEL_SERVER:
		return block->level == LEVEL_SERVER || route;
	case LEVEL_ROUTE:
		return route && covers_path(directive, block) &&
		       (block->guarded ||
		        (!directive->own && (directive->path_len > 0 || block->below_guard)));
	default:
		return block->level == directive->level;
	}
}

const struct directive *
plan_find(const struct plan *plan, const struct block *block, const char *name)
{
	for (size_t i = 0; i < plan->count; i++)
		if (strcmp(plan->all[i].name, name) == 0 && plan_applies(&plan->all[i], block))
			return &plan->all[i];
	return NULL;
}

/* Two that are equally specific both stay, and nginx refuses them if they conflict. */
static bool
is_overridden(const struct plan *plan, const struct block *block, const struct directive *directive)
{
	const struct directive *contract = plan_find(plan, block, "idempotency_contract");

	if (contract != NULL && specificity(contract) > specificity(directive) &&
	    serve_contract_sets(contract, directive))
		return true;
	for (const struct directive *other = plan->all; specificity(other) > specificity(directive); other++)
		if (plan_applies(other, block) && serve_set_the_same(other, directive))
			return true;
	return false;
}

bool
plan_has_own(const struct plan *plan, const struct block *block, const char *name)
{
	const struct directive *found = plan_find(plan, block, name);

	return found != NULL && found->level == block->level;
}

/* nginx forgets an inherited list in a block that adds to it. */
static bool
must_repeat(const struct plan *plan, const struct block *block, const struct directive *directive)
{
	const char *name = directive->name;

	if (strcmp(name, "allow") == 0 || strcmp(name, "deny") == 0)
		return plan_has_own(plan, block, "allow") || plan_has_own(plan, block, "deny");
	return serve_is_repeatable(directive) && plan_has_own(plan, block, name) &&
	       strcmp(name, "include") != 0 && strcmp(name, "set") != 0 && strcmp(name, "rewrite") != 0;
}

void
plan_put(FILE *out, const struct plan *plan, const struct block *block)
{
	static const int depths[] = {[LEVEL_EVENTS] = 1, [LEVEL_HTTP] = 1,   [LEVEL_UPSTREAM] = 2,
	                             [LEVEL_SERVER] = 2, [LEVEL_STATUS] = 2, [LEVEL_ROUTE] = 3};
	int indent = 4 * depths[block->level];

	for (const struct directive *each = plan->all; each < plan->all + plan->count; each++)
		if (plan_applies(each, block) && !is_overridden(plan, block, each) &&
		    (each->level == block->level || must_repeat(plan, block, each)))
			(void)fprintf(out, "%*s%s%s%s;\n", indent, "", each->name,
			              each->value[0] != '\0' ? " " : "", each->value);
	plan_put_buffers(out, plan, block, indent);
}
