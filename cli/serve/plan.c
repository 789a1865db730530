/* Orders the directives of a gateway by precedence, to write those that win in each block. */
#include "serve/plan.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/grow.h"
#include "formats/route.h"
#include "io/message.h"
#include "io/text.h"

/* Ranks a directive by how specific its place is.  The higher rank wins. */
static size_t
rank(const struct directive *directive)
{
	if (directive->of_route)
		return SIZE_MAX;
	if (directive->level == LEVEL_ROUTE)
		return 4 + 2 * directive->path_len + directive->in_contract;
	return (directive->level >= LEVEL_SERVER ? 2U : 0U) + !directive->is_default;
}

/* Sorts the most specific first.  Equals keep their order, which matters for "allow" and "deny". */
static int
compare_directives(const void *left, const void *right)
{
	const struct directive *one = left, *other = right;

	if (rank(one) != rank(other))
		return rank(one) > rank(other) ? -1 : 1;
	return (one->number > other->number) - (one->number < other->number);
}

static void
append(struct plan *plan, const struct words *texts, bool is_default)
{
	for (size_t i = 0; i < texts->count; i++) {
		struct directive directive = serve_parse_directive(texts->all[i]);

		directive.is_default = is_default;
		directive.number = plan->count;
		plan->all[plan->count++] = directive;
	}
}

/*
 * Links the directives into one list for each path.  A route then need not walk through the directives of
 * other routes, which may be thousands.
 */
static bool
link_directives(struct plan *plan)
{
	for (size_t i = plan->count; i > 0; i--) {
		struct directive *each = &plan->all[i - 1];

		each->next = lookup_get_prefix(&plan->first, each->path, each->path_len);
		if (!lookup_set(&plan->first, each->path, each->path_len, each))
			return false;
	}
	return true;
}

static bool
add_path(struct plan *plan, const char *text, size_t len, bool slash)
{
	char *path = NULL;
	bool good = set_text(&path, "%.*s%s", (int)len, text, slash ? "/" : "");

	if (good && lookup_get(&plan->listed, path, strlen(path)) == NULL)
		good = words_add(&plan->paths, "%s", path) &&
		       lookup_set(&plan->listed, path, strlen(path), text);
	free(path);
	return good;
}

static bool
list_paths(struct plan *plan)
{
	const struct words *guards = &plan->serve->guards;
	bool good = true;

	for (size_t i = 0; good && i < guards->count; i++)
		good = add_path(plan, guards->all[i], strlen(guards->all[i]), false);
	for (const struct directive *each = plan->all; good && each < plan->all + plan->count; each++)
		good = each->path_len == 0 ||
		       add_path(plan, each->path, each->path_len, plan_needs_boundary(each));
	return good && add_path(plan, "/", 1, false);
}

static bool
add_route_location(struct plan *plan, const struct route *line, const char *path)
{
	struct route_location *all =
		idem_grow(plan->routes, &plan->route_capacity, plan->route_count + 1, sizeof *all);
	const struct directive *next = lookup_get_prefix(&plan->first, path, strlen(path));
	struct directive *own;

	if (all == NULL)
		return out_of_memory();
	plan->routes = all;
	own = calloc(line->sets.count, sizeof *own);
	if (own == NULL)
		return out_of_memory();
	for (size_t i = line->sets.count; i > 0; i--) {
		struct directive *each = &own[i - 1];

		*each = serve_parse_directive(line->sets.all[i - 1]);
		each->of_route = true;
		each->path = path;
		each->path_len = strlen(path);
		each->next = next;
		next = each;
	}
	all[plan->route_count++] = (struct route_location){plan_get_line(plan, line, own), own,
	                                                   idem_route_digest_pattern(line->pattern),
	                                                   path != line->pattern, false};
	plan->has_unguarded_route |= !all[plan->route_count - 1].block.guarded;
	return true;
}

/* Tells whether some, but not all, of the requests that match the pattern may begin with the path. */
static bool
is_partly_below(const char *pattern, const char *path)
{
	size_t len = strlen(path), fixed = strcspn(pattern, "{:*");

	if (strncmp(pattern, path, len) == 0)
		return false;
	return idem_route_matches(pattern, idem_bytes_of(path), false) ||
	       strncasecmp(pattern, path, len) == 0 ||
	       (pattern[fixed] != '\0' && strncasecmp(pattern, path, fixed) == 0);
}

static int
compare_by_longest_path(const void *left, const void *right)
{
	const struct route_location *one = left, *other = right;

	return (one->own->path_len < other->own->path_len) - (one->own->path_len > other->own->path_len);
}

static bool
list_routes(struct plan *plan)
{
	for (size_t i = 0; i < plan->serve->routes.count; i++) {
		const struct route *line = &plan->serve->sorted_routes[i];
		const struct directive *usual =
			lookup_get_prefix(&plan->first, line->pattern, strlen(line->pattern));
		size_t first = plan->route_count;

		for (size_t n = 0; n < plan->paths.count; n++) {
			const char *path = plan->paths.all[n];

			if (is_partly_below(line->pattern, path) &&
			    lookup_get_prefix(&plan->first, path, strlen(path)) != usual &&
			    !add_route_location(plan, line, path))
				return false;
		}
		if (!add_route_location(plan, line, line->pattern))
			return false;
		qsort(plan->routes + first, plan->route_count - first - 1, sizeof *plan->routes,
		      compare_by_longest_path);
	}
	return true;
}

const struct directive *
plan_find_winner(const struct block *block, const struct directive *wanted)
{
	const struct directive *own = plan_find(block, wanted->name);

	if (own != NULL && !plan_contract_overrides(block, own))
		return own;
	return block->guarded && serve_contract_sets(block->contract, wanted) ? block->contract : NULL;
}

/* Tells whether the block's "double_submit" has the value in this setting, such as "double_submit=on". */
static bool
has_submit_setting(const struct block *block, const char *setting)
{
	struct directive wanted = serve_parse_directive(setting);
	const struct directive *winner = plan_find_winner(block, &wanted);

	if (winner == NULL)
		return false;
	return winner == block->contract ? serve_contract_has_line(winner, &wanted)
	                                 : strcmp(winner->value, wanted.value) == 0;
}

bool
plan_stops_double_submits(const struct block *block)
{
	return has_submit_setting(block, "double_submit=on");
}

bool
plan_is_checkout(const struct block *block)
{
	return has_submit_setting(block, "double_submit=checkout");
}

/*
 * For each POST route that stops double submits, adds a location for PUT, PATCH and DELETE.  Idem must see
 * such requests, because a POST that is repeated after one of them on the same path is not a duplicate.
 * These locations come last, so they get only requests that no other route matches.
 */
static bool
add_edits(struct plan *plan)
{
	for (size_t i = 0, count = plan->route_count; i < count; i++) {
		struct block block = plan->routes[i].block;
		struct route_location *added;

		if (!plan_stops_double_submits(&block) ||
		    !is_listed(block.line->methods, "POST", strlen("POST")))
			continue;
		if (!add_route_location(plan, block.line, block.path))
			return false;
		added = &plan->routes[plan->route_count - 1];
		added->is_for_edits = true;
		for (size_t n = 0; n < block.line->sets.count; n++)
			if (strcmp(added->own[n].name, "idempotency_methods") == 0)
				added->own[n].value = "PUT PATCH DELETE";
	}
	return true;
}

/* A nested "include" counts, because its file is not searched. */
static bool
may_limit_bodies(const char *word)
{
	return strstr(word, "client_max_body_size") != NULL || strcmp(word, "include") == 0;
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
	append(plan, &serve->sets, false);
	append(plan, &plan->options, false);
	append(plan, &plan->defaults, true);
	qsort(plan->all, plan->count, sizeof *plan->all, compare_directives);
	plan->includes_sizes = plan_includes_sizes(plan);
	plan->includes_body_limit = plan_includes_word(plan, may_limit_bodies);
	return link_directives(plan) && lookup_add_words(&plan->guards, &serve->guards) && list_paths(plan) &&
	       list_routes(plan) && add_edits(plan);
}

void
plan_free(struct plan *plan)
{
	words_free(&plan->defaults);
	words_free(&plan->options);
	words_free(&plan->paths);
	lookup_free(&plan->first);
	lookup_free(&plan->guards);
	lookup_free(&plan->listed);
	for (size_t i = 0; i < plan->route_count; i++)
		free(plan->routes[i].own);
	free(plan->routes);
	free(plan->all);
}

bool
plan_contract_overrides(const struct block *block, const struct directive *directive)
{
	const struct directive *contract = block->contract;

	return contract != NULL && rank(contract) > rank(directive) &&
	       serve_contract_sets(contract, directive);
}

/* Two equally specific directives do not override each other.  nginx refuses them if they conflict. */
bool
plan_is_overridden(const struct block *block, const struct directive *directive)
{
	for (const struct directive *other = block->first; rank(other) > rank(directive); other = other->next)
		if (plan_applies(other, block) && serve_set_the_same(other, directive))
			return true;
	return false;
}

/*
 * Tells whether the block must repeat an inherited directive: nginx drops an inherited list in a block that
 * adds to it.
 */
static bool
must_repeat(const struct block *block, const struct directive *directive)
{
	const char *name = directive->name;

	if (strcmp(name, "allow") == 0 || strcmp(name, "deny") == 0)
		return plan_has_own(block, "allow") || plan_has_own(block, "deny");
	return serve_is_repeatable(directive) && plan_has_own(block, name) && strcmp(name, "include") != 0 &&
	       strcmp(name, "set") != 0 && strcmp(name, "rewrite") != 0;
}

static void
put_one(FILE *out, const struct block *block, const struct directive *directive, int indent)
{
	bool adds_code = block->silenced != NULL && strcmp(directive->name, "idempotency_silence") == 0;

	(void)fprintf(out, "%*s%s", indent, "", directive->name);
	/* The code replaces "none", because the module would refuse to start without it. */
	if (directive->value[0] != '\0' && !(adds_code && strcmp(directive->value, "none") == 0))
		(void)fprintf(out, " %s", directive->value);
	if (adds_code)
		(void)fprintf(out, " %s", block->silenced);
	(void)fputs(";\n", out);
}

/*
 * Tells whether a block that stops double submits inherits a fingerprint rule with "only=".  Such a rule is
 * not meant for this block's forms.  The module cannot detect the inheritance itself, because gateway-wide
 * settings are copied into each location.
 */
static bool
has_general_only(const struct block *block)
{
	const struct directive *body = plan_find(block, "idempotency_fingerprint_body"), *forms;
	struct directive on = serve_parse_directive("double_submit=on");

	if (!block->guarded || body == NULL || body->of_route || strstr(body->value, "only=") == NULL ||
	    !(plan_stops_double_submits(block) || plan_is_checkout(block)))
		return false;
	forms = plan_find_winner(block, &on);
	return body->path_len == 0 || forms->of_route || forms->path_len > body->path_len;
}

void
plan_put(FILE *out, const struct plan *plan, const struct block *block)
{
	static const int depths[] = {
		[LEVEL_EVENTS] = 1, [LEVEL_HTTP] = 1,  [LEVEL_UPSTREAM] = 2, [LEVEL_SERVER] = 2,
		[LEVEL_STATUS] = 2, [LEVEL_ADMIN] = 2, [LEVEL_ROUTE] = 3};
	int indent = 4 * depths[block->level];

	for (const struct directive *each = block->first; each != NULL; each = each->next)
		if (plan_applies(each, block) && (each->level == block->level || must_repeat(block, each)) &&
		    !plan_contract_overrides(block, each) && !plan_is_overridden(block, each))
			put_one(out, block, each, indent);
	if (block->silenced != NULL && plan_find(block, "idempotency_silence") == NULL)
		(void)fprintf(out, "%*sidempotency_silence %s;\n", indent, "", block->silenced);
	if (has_general_only(block))
		(void)fprintf(out, "%*sidem_serve_general_body;\n", indent, "");
	plan_put_buffers(out, plan, block, indent);
}
