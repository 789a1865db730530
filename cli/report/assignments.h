/*
 * Converts options of idem serve, in any syntax, to a list of struct assignment: a name, a value, and the
 * route or path prefix where it applies.
 */
#ifndef IDEM_CLI_REPORT_ASSIGNMENTS_H
#define IDEM_CLI_REPORT_ASSIGNMENTS_H

#include <stdbool.h>
#include <string.h>

#include "base/bytes.h"

struct assignment {
	const struct assignment *next;
	const char *place; /* a prefix of paths, a route such as "POST /users/{id}", or "" for everywhere */
	const char *name;  /* of an option, or of a directive without "idempotency_" */
	const char *value;
};

/* Returns the list of values that the option sets. */
const struct assignment *assignments_read(const char *option, const char *value);
/*
 * Tells whether the setting applies to requests for "place", a route or a path prefix.  Another setting may
 * still override it there: see effective.h.
 */
bool assignment_reaches(const struct assignment *assignment, const char *place);
/*
 * Tells whether the route matches only the first segments of the path, as /users/{id} does for
 * /users/7/refunds.
 */
bool route_ends_within(const char *route, const char *path);
const char *replace_all(const char *text, const char *from, const char *to);
/*
 * A route's pattern cannot contain WITHHELD, the mask of a secret.  masks_as_text() replaces each mask with
 * plain text, and restore_masks() reverses that.
 */
const char *masks_as_text(const char *text);
const char *restore_masks(const char *text);
/* Formats a place for a message: a route as it is, and a prefix with "*" appended. */
const char *show_place(const char *place);

/* Tells whether the space-separated list "names" contains the name. */
static inline bool
names_have(const char *names, const char *name)
{
	for (struct idem_bytes rest = idem_bytes_of(names); rest.len > 0;)
		if (idem_bytes_is(idem_bytes_split(&rest, ' '), name))
			return true;
	return false;
}

static inline bool
is_route(const char *place)
{
	size_t len = strspn(place, "ABCDEFGHIJKLMNOPQRSTUVWXYZ,");

	return len > 0 && place[len] == ' ' && place[len + 1] == '/';
}

/* Given a route such as "POST /users/{id}", returns its path pattern.  Returns a path prefix unchanged. */
static inline const char *
path_of_place(const char *place)
{
	return is_route(place) ? strchr(place, '/') : place;
}

#endif
