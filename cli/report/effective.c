/*
 * Finds which option is in force for a route or path, using the gateway's own precedence rules
 * (serve/plan.h).
 */
#include "report/effective.h"

#include <stdlib.h>

#include "io/pool.h"
#include "report/entry.h"
#include "report/secrets.h"
#include "serve/plan.h"

/* The gateway that a list of options describes, as far as its paths and routes are concerned. */
struct planned {
	struct serve serve;
	struct plan plan;
	bool has_masks; /* a path has a masked secret, so other paths are masked too before comparing */
};

static void
require_memory(bool has_succeeded)
{
	if (!has_succeeded)
		exit_without_memory();
}

static const char *
spell_for_plan(const struct planned *planned, const char *text)
{
	return masks_as_text(planned->has_masks ? without_secrets(text) : text);
}

static char *
copy_option(const struct options *options, const char *name)
{
	const char *value = options_find(options, name);

	return value != NULL ? pool_printf("%s", value) : NULL;
}

static void
add_route(struct serve *serve, const char *text)
{
	struct route *route = &serve->sorted_routes[serve->routes.count];

	if (serve_translate_route(serve, text, route))
		require_memory(words_add(&serve->routes, "%s", text));
	else
		route_free(route);
}

static void
add_option(struct planned *planned, const struct serve_option *option)
{
	const char *text = spell_for_plan(planned, option->value), *contract = serve_find_contract_name(text);
	struct serve *serve = &planned->serve;

	if (is(option->name, "set"))
		require_memory(words_add(&serve->sets, "%s", text));
	else if (is(option->name, "contract"))
		require_memory(
			words_add(&serve->sets, "%.*scontract=%s", (int)(contract - text), text, contract));
	else if (is(option->name, "route") && !is(option->value, WITHHELD))
		add_route(serve, text);
}

/*
 * Uses a dummy upstream, because the log may withhold the real one, and no lookup in this file depends on it.
 */
static struct planned *
make_plan(const struct options *options)
{
	struct planned *planned = pool_alloc(sizeof *planned);
	struct serve *serve = &planned->serve;
	size_t routes = 0;

	for (const struct serve_option *each = options->first; each != NULL; each = each->next) {
		routes += is(each->name, "route");
		planned->has_masks |= strstr(each->value, "/" WITHHELD) != NULL;
	}
	serve->sorted_routes = pool_alloc(routes * sizeof *serve->sorted_routes);
	serve->caller = copy_option(options, "caller");
	serve->scope = copy_option(options, "scope");
	serve->token = copy_option(options, "token");
	serve->whoami = copy_option(options, "whoami");
	for (const struct serve_option *each = options->first; each != NULL; each = each->next)
		add_option(planned, each);
	require_memory(words_add(&serve->upstreams, "http://api") && plan_make(&planned->plan, serve));
	return planned;
}

/*
 * Returns the result of make_plan() for these options.  It is cached in the last option, so it is rebuilt
 * after an option is appended.
 */
static const struct planned *
get_plan(const struct options *options)
{
	if (options->last->planned == NULL)
		options->last->planned = make_plan(options);
	return options->last->planned;
}

/*
 * Returns the configuration block that serves "place", a route or a path prefix.  A route that the options do
 * not define gets the block that serves its path.
 */
static struct block
find_block(const struct planned *planned, const char *place)
{
	const struct plan *plan = &planned->plan;

	place = spell_for_plan(planned, place);
	for (const struct route_location *each = plan->routes; each < plan->routes + plan->route_count;
	     each++)
		if (!each->is_partial && !each->is_for_edits && is(each->block.line->name, place))
			return each->block;
	return plan_get_route(plan, path_of_place(place), true);
}

static const struct assignment *
make_assignment(const char *place, const char *name, const char *value)
{
	struct assignment *made;

	if (value == NULL)
		return NULL;
	made = pool_alloc(sizeof *made);
	*made = (struct assignment){
		.place = restore_masks(place), .name = name, .value = restore_masks(value)};
	return made;
}

/*
 * Returns the scope, token, whoami or caller that this configuration block inherits from the global options,
 * or NULL.  The global "caller" counts only if the block overrides none of the other three.
 */
static const char *
find_inherited(const struct plan *plan, const struct block *block, const char *name)
{
	struct callers callers = plan_get_callers(plan, block);
	const struct serve *serve = plan->serve;

	if (is(name, "scope"))
		return callers.scope;
	if (is(name, "token"))
		return callers.token;
	if (is(name, "whoami"))
		return callers.whoami;
	if (is(name, "caller") && callers.scope == serve->scope && callers.token == serve->token &&
	    callers.whoami == serve->whoami)
		return serve->caller;
	return NULL;
}

static const char *
get_value(const struct block *block, const char *name)
{
	char *value = NULL;
	const char *copy;

	require_memory(plan_get_value(block, name, "", &value));
	copy = pool_printf("%s", value);
	free(value);
	return copy;
}

const struct assignment *
options_find_assignment(const struct options *options, const char *place, const char *name)
{
	struct directive wanted = serve_parse_directive(pool_printf("%s=any", name));
	const struct planned *planned;
	const struct directive *winner;
	struct block block;

	if (options->first == NULL)
		return NULL;
	planned = get_plan(options);
	block = find_block(planned, place);
	block.guarded = true;
	if (is(name, "caller") && block.caller == CALLER_OF_ROUTE)
		return make_assignment(block.line->name, name, block.line->caller);
	winner = plan_find_winner(&block, &wanted);
	if (winner == NULL || winner->is_default)
		return make_assignment("", name, find_inherited(&planned->plan, &block, name));
	return make_assignment(winner->of_route ? block.line->name
	                                        : pool_copy(winner->path, winner->path_len),
	                       name, get_value(&block, wanted.name));
}

const char *
options_find_at(const struct options *options, const char *place, const char *name)
{
	const struct assignment *found = options_find_assignment(options, place, name);

	return found != NULL ? found->value : NULL;
}

bool
options_override(const struct options *options, const struct assignment *assignment, const char *place)
{
	struct directive directive =
		serve_parse_directive(pool_printf("%s=%s", assignment->name, assignment->value));
	const struct assignment *winner;

	/*
	 * Nothing overrides a route's own setting.  Repeatable directives and outcome rules add up instead of
	 * overriding each other.
	 */
	if (is_route(assignment->place) || serve_is_repeatable(&directive) || is(assignment->name, "outcome"))
		return false;
	winner = options_find_assignment(options, place, assignment->name);
	return winner != NULL && !is(winner->place, value_like(winner->place, assignment->place));
}
