/* Lists what the log could not show, and builds an "idem check" command that would show more. */
#include <ctype.h>

#include "formats/route.h"
#include "report/report.h"

static void
add_unknown(struct report *report, const char *code, const char *text)
{
	struct unknown **end = &report->unknowns;

	while (*end != NULL)
		end = &(*end)->next;
	*end = pool_alloc(sizeof **end);
	**end = (struct unknown){.code = code, .text = text};
}

static bool
is_watched(const struct row *route)
{
	return !is(((const struct route_log *)route->data)->mode, "off");
}

static const char *
get_route_name(const struct row *route)
{
	const struct route_log *log = route->data;

	return log->stints->place;
}

/* Returns the names of the routes that pass the test, or NULL. */
static const char *
list_routes(const struct report *report, const struct table *routes,
            bool (*test)(const struct report *report, const struct row *route))
{
	struct words names = {0};
	const char *text;

	for (size_t i = 0; i < routes->count && names.count <= LISTED_MAX; i++)
		if (test(report, routes->rows[i]))
			ADD(&names, "%s", routes->rows[i]->names[0]);
	text = names.count > 0 ? list_words(&names) : NULL;
	words_free(&names);
	return text;
}

static bool
has_keys(const struct row *route)
{
	return is_watched(route) && route->counts[WITH_KEY] > 0;
}

static bool
lacks_retry(const struct report *report, const struct row *route)
{
	(void)report;
	return has_keys(route) && route->counts[KEYED] == 0;
}

static bool
is_below_route(const struct report *report, const struct row *route)
{
	const struct route_log *log = route->data;

	if (is_watched(route))
		return false;
	for (const struct serve_option *option = report->options.first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (is(each->name, "route") && is(each->value, "on") &&
			    route_ends_within(each->place, log->path))
				return true;
	return false;
}

static bool
asks(const struct report *report, const struct row *route)
{
	const char *way = is_watched(route)
	                          ? options_find_at(&report->options, get_route_name(route), "in_doubt")
	                          : NULL;

	return way != NULL && strstr(way, "ask=") != NULL;
}

static bool
has_never_asked(const struct report *report, const struct row *route)
{
	return asks(report, route) && (route->counts[GUARDED] == 0 || route->counts[DOUBTS] == 0);
}

static bool
asks_without_proof(const struct report *report, const struct row *route)
{
	const char *proof;

	if (!asks(report, route))
		return false;
	proof = options_find_at(&report->options, get_route_name(route), "ask_proof");
	return proof == NULL || !is(proof, "strict");
}

static void
note_routes(struct report *report)
{
	const char *routes = list_routes(report, &report->routes, is_below_route);

	if (routes != NULL)
		add_unknown(report, "below-route",
		            pool_printf("Whether %s may run twice. A route matches only its own path, and no "
		                        "longer one, so these requests have no guard. Add a route for each.",
		                        routes));
	routes = list_routes(report, &report->evidence, asks_without_proof);
	if (routes != NULL)
		add_unknown(
			report, "ask-proof",
			pool_printf(
				"Whether the lookup of \"ask\" answers about one key, on %s. Without "
				"ask-proof=strict, any 200 counts as proof that the request ran, even a "
				"list. A lost request then looks like a success (docs/operate/doubts.md).",
				routes));
	routes = list_routes(report, &report->evidence, has_never_asked);
	if (routes != NULL)
		add_unknown(report, "never-asked",
		            pool_printf("Whether \"ask\" works on %s. No guard had a doubt to ask about, so "
		                        "call that lookup yourself, with a known and an unknown key.",
		                        routes));
	routes = list_routes(report, &report->evidence, lacks_retry);
	if (routes != NULL)
		add_unknown(
			report, "no-retry",
			pool_printf("Whether a retry is recognized on %s. No request repeated a key there.",
		                    routes));
}

static void
note_callers(struct report *report)
{
	if (report->unrandom_keys == 0)
		return;
	if (options_set_anywhere(&report->options, "whoami"))
		add_unknown(
			report, "keys-not-random",
			pool_printf("Whether whoami names each user, and not an account that several share. "
		                    "%s had a key that is no random UUID, so two colleagues can choose the "
		                    "same one, and one then gets the other's response.",
		                    count_of(report->unrandom_keys, "request")));
	else
		add_unknown(
			report, "keys-not-random",
			pool_printf(
				"Whether callers are told apart. %s had a key that is no random UUID. With "
				"such keys, the log cannot show a retry under a renewed opaque token, or "
				"tenants in an unusual header (docs/gateway/callers.md).",
				count_of(report->unrandom_keys, "request")));
}

/* ---- the command ---- */

static const char *
name_target(const struct report *report, const char *path)
{
	const char *listen = options_find(&report->options, "listen");

	if (report->written != NULL)
		return pool_printf("--config %s %s", shell_word(report->file), shell_word(path));
	if (report->options.first == NULL || options_find(&report->options, "tls-cert") != NULL)
		return shell_word(pool_printf("https://HOST%s", path));
	if (listen == NULL)
		listen = "8080";
	return shell_word(
		pool_printf("http://%s%s%s", strchr(listen, ':') == NULL ? "127.0.0.1:" : "", listen, path));
}

/* Returns the option that tells the check where the key goes, or "". */
static const char *
name_key(const struct report *report, const char *place)
{
	const char *contract = options_find_at(&report->options, place, "contract");
	const char *key = options_find_at(&report->options, place, "key");

	if (contract != NULL && !is(contract, "off") && strchr(contract, '/') == NULL)
		return pool_printf(" --contract %s", shell_word(contract));
	if (key == NULL)
		return "";
	key = pool_copy(key, strcspn(key, " "));
	if (strncmp(key, "$http_", strlen("$http_")) == 0)
		key = with_dashes(key + strlen("$http_"));
	return pool_printf(" --key-in %s", shell_word(key));
}

/*
 * Returns a segment of a pattern with its parameter as an upper-case placeholder, such as ID.json for
 * {id}.json.
 */
static const char *
write_blank(const char *text, size_t len, const struct idem_route_segment *segment)
{
	char *name;

	if (segment->kind == IDEM_ROUTE_TEXT)
		return pool_copy(text, len);
	name = pool_copy(text + segment->before.len + 1, len - segment->before.len - 1);
	name[strspn(name, VARIABLE_LETTERS)] = '\0';
	for (char *at = name; *at != '\0'; at++)
		*at = (char)toupper((uint8_t)*at);
	return pool_printf("%.*s%s%.*s", (int)segment->before.len, text, is(name, "") ? "NAME" : name,
	                   (int)segment->after.len, (const char *)segment->after.data);
}

/*
 * Returns the pattern with placeholders such as ID for its parameters.  "idem check" sends real requests, so
 * the path must not contain a real customer's id.
 */
static const char *
write_path(const char *pattern)
{
	struct idem_route_segment segment;
	const char *path = "";

	for (const char *rest = pattern; idem_route_next(&rest, &segment); pattern = rest) {
		const char *text = pattern + strspn(pattern, "/");

		path = pool_printf("%s/%s", path, write_blank(text, (size_t)(rest - text), &segment));
	}
	return pool_printf("%s%s", path, pattern);
}

static const char *
write_check(const struct report *report, const struct row *route)
{
	const struct route_log *log = route->data;
	const char *path = write_path(strchr(route->names[0], '/'));

	return pool_printf("idem check %s%s%s \\\n"
	                   "    -H @user.txt --other-caller @colleague.txt \\\n"
	                   "    -H 'Content-Type: application/json' -d @body.json --count 'COUNT'",
	                   name_target(report, path),
	                   is(log->method, "POST") ? "" : pool_printf(" -X %s", shell_word(log->method)),
	                   name_key(report, get_route_name(route)));
}

static bool
is_current(const struct route_log *log)
{
	for (const struct stint *each = log->stints; each != NULL; each = each->next)
		if (!settings_changed(each->settings, each->place, "route guard"))
			return true;
	return false;
}

/*
 * Rates a route as the target of "idem check": 0 if it may no longer exist or always failed, 2 if the log has
 * keys but no retry on it, and otherwise 1.
 */
static int
rate_route(const struct report *report, const struct row *route)
{
	const struct route_log *log = route->data;

	if (!is_current(log) || log->failures == route->counts[REQUESTS])
		return 0;
	return lacks_retry(report, route) ? 2 : 1;
}

/*
 * Returns the route with keys that rate_route() rates highest, or NULL.  Among equally rated routes, takes
 * the first in the order of table_sort().
 */
static const struct row *
choose_route(const struct report *report)
{
	const struct row *chosen = NULL;

	for (size_t i = 0; i < report->evidence.count; i++) {
		const struct row *route = report->evidence.rows[i];

		if (!has_keys(route) || strchr(route->names[0], '/') == NULL)
			continue;
		if (chosen == NULL || rate_route(report, route) > rate_route(report, chosen))
			chosen = route;
	}
	return chosen;
}

void
report_list_unknowns(struct report *report)
{
	const struct row *route = choose_route(report);

	note_routes(report);
	note_callers(report);
	if (report->last - report->first < DAY_S)
		add_unknown(report, "short-log",
		            "What rare clients do. The log covers less than a day, so they may be missing.");
	if (report->history.has_server)
		add_unknown(
			report, "replicas",
			"What other gateways saw. If the gateway has replicas, pass the logs of all, or the "
			"figures are too low. Make each change on all replicas.");
	if (route == NULL)
		return;
	add_unknown(report, "effects",
	            "Whether each operation had exactly one effect. Only your API's data shows that.");
	report->check = write_check(report, route);
}
