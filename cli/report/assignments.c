/*
 * Converts options of idem serve, in any syntax, to a list of struct assignment: a name, a value, and the
 * route or path prefix where it applies.
 */
#include "report/assignments.h"

#include "base/bytes.h"
#include "formats/route.h"
#include "io/pool.h"
#include "report/entry.h"
#include "report/secrets.h"
#include "report/table.h"
#include "serve/serve.h"

#define MASK_IN_PATTERN "~masked~"

static void
add(const struct assignment **list, const char *place, const char *name, const char *value)
{
	struct assignment *assignment;

	if (value == NULL)
		return;
	assignment = pool_alloc(sizeof *assignment);
	*assignment = (struct assignment){*list, place, pool_printf("%s", name), pool_printf("%s", value)};
	*list = assignment;
}

/*
 * Adds the setting of one --set option to the list.  The setting applies to "route", or if that is NULL, to
 * the path that the option names.
 */
static void
add_set(const struct assignment **list, const char *route, const char *text)
{
	struct directive set = serve_parse_directive(text);
	const char *name = set.own ? set.name + strlen("idempotency_") : set.name;

	add(list, route != NULL ? route : pool_copy(set.path, set.path_len), name, set.value);
}

static void
add_caller(const struct assignment **list, const char *place, const char *text)
{
	struct caller caller = {0};

	/*
	 * Keep the text unparsed if it is a masked secret, is invalid, or is a suggestion with the
	 * placeholder ISSUER.
	 */
	if (is(text, WITHHELD) || strstr(text, "oidc ISSUER") == text || !caller_read(text, &caller)) {
		add(list, place, "scope", text);
	} else {
		add(list, place, "scope", caller.map != NULL ? strchr(caller.map, '{') : caller.scope);
		add(list, place, "token", caller.token);
		add(list, place, "whoami", caller.whoami);
	}
	add(list, place, "caller", text);
	caller_free(&caller);
}

const char *
replace_all(const char *text, const char *from, const char *to)
{
	const char *done = "";

	for (const char *found; (found = strstr(text, from)) != NULL; text = found + strlen(from))
		done = pool_printf("%s%.*s%s", done, (int)(found - text), text, to);
	return pool_printf("%s%s", done, text);
}

const char *
masks_as_text(const char *text)
{
	return replace_all(text, WITHHELD, MASK_IN_PATTERN);
}

const char *
restore_masks(const char *text)
{
	return replace_all(text, MASK_IN_PATTERN, WITHHELD);
}

static void
add_route(const struct assignment **list, const char *text)
{
	struct route route = {0};

	if (!is(text, WITHHELD) && route_read(masks_as_text(text), &route)) {
		const char *place = copy_printable(restore_masks(route.name));

		for (size_t i = 0; i < route.sets.count; i++)
			add_set(list, place, route.sets.all[i]);
		if (route.caller != NULL)
			add_caller(list, place, route.caller);
		add(list, place, "former_scope", route.former_caller);
		add(list, place, "route", route.off ? "off" : "on");
	}
	if (!route.off)
		add(list, "", "guard", "routes");
	route_free(&route);
}

static const char *
name_assignment(const char *option)
{
	if (is(option, "store-file") || is(option, "store-name"))
		return "store";
	if (is(option, "max-body"))
		return "client_max_body_size";
	return is(option, "former-caller") ? "former_scope" : option;
}

const struct assignment *
assignments_read(const char *option, const char *value)
{
	const struct assignment *list = NULL;

	if (is(option, "set")) {
		add_set(&list, NULL, value);
	} else if (is(option, "contract")) {
		const char *name = serve_find_contract_name(value);

		add_set(&list, NULL, pool_printf("%.*scontract=%s", (int)(name - value), value, name));
	} else if (is(option, "caller")) {
		add_caller(&list, "", value);
	} else if (is(option, "route")) {
		add_route(&list, value);
	} else {
		add(&list, "", name_assignment(option), value);
	}
	return list;
}

/*
 * Whether a route with this pattern would match requests that the report has grouped under this prefix.  For
 * example, /users/7/refunds is grouped under /users/ if no route matched it.
 */
static bool
takes_requests_of(const char *pattern, const char *prefix)
{
	size_t len = strlen(prefix);

	if (len > 0 && idem_route_matches(pattern, idem_bytes_of(prefix), false))
		return true;
	return len > 1 && strncmp(pattern, prefix, len) == 0 && strchr("{:", pattern[len]) != NULL;
}

bool
assignment_reaches(const struct assignment *assignment, const char *place)
{
	place = value_like(assignment->place, place);
	if (!is_route(assignment->place))
		return strncmp(path_of_place(place), assignment->place, strlen(assignment->place)) == 0;
	if (is_route(place))
		return is(assignment->place, place);
	return takes_requests_of(path_of_place(assignment->place), place);
}

bool
route_ends_within(const char *route, const char *path)
{
	for (const char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/'))
		for (size_t len = (size_t)(slash - path); len <= (size_t)(slash - path) + 1; len++)
			if (path[len] != '\0' &&
			    idem_route_matches(path_of_place(route), (struct idem_bytes){path, len}, false))
				return true;
	return false;
}

const char *
show_place(const char *place)
{
	return is_route(place) ? place : pool_printf("%s*", place);
}
