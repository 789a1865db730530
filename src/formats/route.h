/* Matches a request's path with the pattern of a route, such as /users/{id}/refunds. */
#ifndef IDEM_FORMATS_ROUTE_H
#define IDEM_FORMATS_ROUTE_H

#include <stdbool.h>

#include <idem/types.h>

/* One segment of a pattern: text, or a parameter with optional text around it, or the final "*". */
struct idem_route_segment {
	enum { IDEM_ROUTE_TEXT, IDEM_ROUTE_PARAMETER, IDEM_ROUTE_REST } kind;
	struct idem_bytes before, after; /* plain text is all in "before" */
};

/* Reads the next segment, and moves *pattern beyond it.  Returns false at the end. */
bool idem_route_next(const char **pattern, struct idem_route_segment *ret_segment);

/*
 * Tells whether some framework would send the path, which has no query, to the pattern's handler.  So it
 * ignores the case of ASCII letters, repeated and final slashes, ";parameters" after a segment, and a format
 * such as ".json" at the end.
 *
 * Frameworks disagree on whether "%2F" and "\" separate segments, so try both forms of a path.  They do not
 * if is_encoded, which is for the path as the client sent it.
 */
bool idem_route_matches(const char *pattern, struct idem_bytes path, bool is_encoded);
/* The same, but it ignores only repeated and final slashes. */
bool idem_route_matches_exactly(const char *pattern, struct idem_bytes path, bool is_encoded);

#endif
