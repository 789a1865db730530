/* Matches a request's path with the pattern of a route, such as /users/{id}/refunds. */
#ifndef IDEM_FORMATS_ROUTE_H
#define IDEM_FORMATS_ROUTE_H

#include <stdbool.h>
#include <stdint.h>

#include <idem/types.h>

/* The methods that a route can name. */
#define IDEM_ROUTE_METHODS "POST PUT PATCH DELETE GET COPY LOCK MERGE MKCOL MOVE PROPPATCH PURGE UNLOCK"

/* Says why a pattern, which must begin with "/", can never match.  Returns NULL for a good one. */
const char *idem_route_find_fault(const char *pattern);

/* Orders the more specific pattern first.  Patterns are equal if they match the same paths. */
int idem_route_compare(const char *pattern, const char *other_pattern);

/* One segment of a pattern: text, or a parameter with optional text around it, or the final "*". */
struct idem_route_segment {
	enum { IDEM_ROUTE_TEXT, IDEM_ROUTE_PARAMETER, IDEM_ROUTE_REST } kind;
	struct idem_bytes before, after; /* plain text is all in "before" */
	bool is_last;                    /* no other segment follows, except perhaps a final "*" */
};

/* Reads the next segment, and moves *pattern beyond it.  Returns false at the end. */
bool idem_route_next(const char **pattern, struct idem_route_segment *ret_segment);

/*
 * Tells whether some framework would send the path, which has no query, to the pattern's handler.  So
 * matching ignores the case of ASCII letters, repeated and final slashes, ";parameters" after a segment, and
 * a format such as ".json" at the end.
 *
 * Frameworks disagree on whether "%2F" and "\" separate segments, so try both the decoded path and the path
 * as the client sent it.  For the path as sent, set is_encoded, so that neither is a separator.
 */
bool idem_route_matches(const char *pattern, struct idem_bytes path, bool is_encoded);
/*
 * Like idem_route_matches(), for a pattern that is already split into segments.  With is_exact, it ignores
 * only repeated and final slashes.
 */
bool idem_route_matches_segments(const struct idem_route_segment *segments, size_t count,
                                 struct idem_bytes path, bool is_encoded, bool is_exact);
/*
 * Tells whether the path matches the pattern, both before and after percent-decoding.  Only repeated and
 * final slashes are ignored.
 */
bool idem_route_matches_exactly(const char *pattern, struct idem_bytes path);

#define IDEM_ROUTE_HASHED 8

/* A hash for each of the first segments. */
union idem_route_hashes {
	uint16_t segments[IDEM_ROUTE_HASHED];
	uint64_t words[2]; /* the same, to compare four at once */
};

/*
 * The hashes of a pattern's or a path's segments.  Comparing two digests takes a few instructions, and rules
 * out most patterns that do not match.
 */
struct idem_route_digest {
	union idem_route_hashes hashes;
	union idem_route_hashes known; /* a mask of the hashes to compare; 0 for a parameter's segment */
};

struct idem_route_digest idem_route_digest_pattern(const char *pattern);
/* Returns the digest of one path, which is given both decoded and as the client sent it. */
struct idem_route_digest idem_route_digest_path(struct idem_bytes decoded, struct idem_bytes encoded);

/* Returns false only if the pattern matches neither the decoded path nor the path as the client sent it. */
static inline bool
idem_route_may_match(struct idem_route_digest pattern, struct idem_route_digest path)
{
	for (size_t i = 0; i < 2; i++)
		if (((pattern.hashes.words[i] ^ path.hashes.words[i]) & pattern.known.words[i] &
		     path.known.words[i]) != 0)
			return false;
	return true;
}

#endif
