/*
 * Warns about values that Idem may read differently than the user expects, such as "5M" (months) or a literal
 * "$PASSWORD".  It changes no value.
 */
#include <string.h>

#include "base/units.h"
#include "io/text.h"
#include "serve/serve.h"

#define DAY_MS ((uint64_t)24 * 3600 * 1000)
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"

/*
 * Warns about a ttl with the unit "M", which means months and not minutes.  Only the ttl is checked, because
 * no other setting can be as long as a month.
 */
static bool
note_months(struct serve *serve, const struct words *sets)
{
	for (size_t i = 0; i < sets->count; i++) {
		struct directive directive = serve_parse_directive(sets->all[i]);
		size_t len;
		const char *time = serve_first_argument(&directive, &len);
		uint64_t ms;

		if (strcmp(directive.name, "idempotency_ttl") != 0 || memchr(time, 'M', len) == NULL ||
		    !idem_time_parse(time, len, &ms))
			continue;
		if (!words_add(&serve->notes,
		               "ttl %.*s is read as %llu days, because \"M\" means months: write \"m\" for "
		               "minutes, or give the days",
		               (int)len, time, (unsigned long long)(ms / DAY_MS)))
			return false;
	}
	return true;
}

/* Tells whether the text has "${" or a whole word such as "$REDIS_PASSWORD". */
static bool
has_shell_variable(const char *text)
{
	for (const char *sign = strchr(text, '$'); sign != NULL; sign = strchr(sign + 1, '$')) {
		const char *end = sign + 1 + strspn(sign + 1, CAPITALS "0123456789");
		bool is_word = (sign == text || strchr(":/=@ ", sign[-1]) != NULL) &&
		               strchr(":/?&@ .", *end) != NULL;

		if (sign[1] == '{' || (is_word && strspn(sign + 1, CAPITALS) > 1))
			return true;
	}
	return false;
}

/* The note quotes nothing of the value, which may be a real password. */
static bool
note_variable(struct serve *serve, const char *name, const char *value)
{
	const char *place = serve_find_origin(serve, name, value);

	return words_add(
		&serve->notes,
		"\"$\" in the value of %s (%s) is taken literally, and names no environment variable: %s",
		name, place != NULL ? place : COMMAND_LINE,
		strcmp(name, "store") == 0 ? "put the whole URI into IDEM_SERVE_STORE or a store-file, and "
					     "write a password's own \"$\" as %24"
					   : "write the value itself");
}

/*
 * Skips the settings "route", "scope" and "set".  In their values, "$" begins an nginx variable, and nginx
 * itself refuses unknown variables.
 */
static bool
note_variables(struct serve *serve)
{
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		struct words values = serve_get_values(serve, setting);

		if (is_listed("route scope set", setting->name, strlen(setting->name)))
			continue;
		for (size_t i = 0; i < values.count; i++)
			if (has_shell_variable(values.all[i]) &&
			    !note_variable(serve, setting->name, values.all[i]))
				return false;
	}
	return true;
}

/*
 * Returns the first ":name" that follows plain text within a segment, or NULL.  It looks like a parameter,
 * but is plain text because it does not begin the segment.
 */
static const char *
find_literal_colon(const char *pattern)
{
	for (const char *colon = strchr(pattern, ':'); colon != NULL; colon = strchr(colon + 1, ':'))
		if (colon[-1] != '/' && colon[-1] != '}' && strspn(colon + 1, VARIABLE_LETTERS) > 0)
			return colon;
	return NULL;
}

/*
 * Tells whether the colon begins a custom method, as in Google's /jobs:cancel.  Such a colon is meant
 * literally.
 */
static bool
is_custom_method(const char *colon)
{
	return strchr(".-_", colon[-1]) == NULL && colon[1 + strspn(colon + 1, VARIABLE_LETTERS)] == '\0';
}

static bool
note_colon(struct serve *serve, const struct route *route)
{
	const char *colon = find_literal_colon(route->pattern);
	int len;

	if (colon == NULL || is_custom_method(colon))
		return true;
	len = (int)strspn(colon + 1, VARIABLE_LETTERS);
	return words_add(&serve->notes,
	                 "in the route \"%s\", \":%.*s\" is read as text, because it does not begin a "
	                 "segment: for a parameter, write {%.*s}",
	                 route->name, len, colon + 1, len, colon + 1);
}

bool
serve_note_readings(struct serve *serve)
{
	bool good = note_variables(serve) && note_months(serve, &serve->sets);

	for (size_t i = 0; good && i < serve->routes.count; i++)
		good = note_months(serve, &serve->sorted_routes[i].sets) &&
		       note_colon(serve, &serve->sorted_routes[i]);
	return good;
}

const char *
serve_explain_pattern(const char *pattern)
{
	const char *colon = find_literal_colon(pattern);

	if (strstr(pattern, "/$") != NULL)
		return "\"$\" is taken literally; a parameter is written {name}";
	if (colon != NULL && is_custom_method(colon))
		return "\":\" is taken literally; a parameter within a segment is written {name}";
	if (pattern[strlen(pattern) - 1] == '/')
		return "a path that ends in \"/\" does not cover the paths below it; to cover them, end it "
		       "with /*";
	return NULL;
}
