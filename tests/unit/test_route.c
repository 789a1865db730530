/* The digest of a route's pattern never rules out a path that matches it. */
#include "test.h"

#include <stdio.h>

#include "../../src/base/bytes.h"
#include "../../src/formats/percent.h"
#include "../../src/formats/route.h"

static const char *const patterns[] = {"/",         "/*",       "/a",        "/A/",       "/a/*",  "/a/b",
                                       "/a.json",   "/a.js/b",  "/a.b",      "/.json",    "/{id}", "/:id/b",
                                       "/a/{id}.b", "/a{id}/*", "/a/{id}/b", "/a.json.js"};
static const char *const pieces[] = {"",  "/",   "\\",  "%2F", "a",     "%41", "b",   ".",
                                     ";", "%3b", "%2e", ".js", ".JSON", "on",  "/a/b"};

enum { PIECES = sizeof pieces / sizeof *pieces };

/* Returns the number of patterns that match. */
static unsigned
check_path(const char *sent)
{
	char plain[64];
	struct idem_bytes encoded = idem_bytes_of(sent);
	struct idem_bytes decoded = {plain, idem_percent_copy(sent, strlen(sent), 0, plain)};
	struct idem_route_digest path = idem_route_digest_path(decoded, encoded);
	unsigned count = 0;

	for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++) {
		if (!idem_route_matches(patterns[i], decoded, false) &&
		    !idem_route_matches(patterns[i], encoded, true))
			continue;
		if (!idem_route_may_match(idem_route_digest_pattern(patterns[i]), path))
			fail_msg("%s is ruled out for %s", patterns[i], sent);
		count++;
	}
	return count;
}

TEST(no_match_is_ruled_out)
{
	unsigned paths = PIECES * PIECES * PIECES * PIECES, matches = 0;

	for (unsigned n = 0; n < paths; n++) {
		char sent[64];

		(void)snprintf(sent, sizeof sent, "/%s%s%s%s", pieces[n % PIECES],
		               pieces[n / PIECES % PIECES], pieces[n / PIECES / PIECES % PIECES],
		               pieces[n / PIECES / PIECES / PIECES]);
		matches += check_path(sent);
	}
	assert_true(matches > paths);
}

static bool
may_match(const char *pattern, const char *path)
{
	return idem_route_may_match(idem_route_digest_pattern(pattern),
	                            idem_route_digest_path(idem_bytes_of(path), idem_bytes_of(path)));
}

TEST(another_text_or_length_is_ruled_out_within_eight_segments)
{
	assert_false(may_match("/users/{id}/refunds", "/users/7/charges"));
	assert_false(may_match("/api/chat.post", "/api/chat.delete"));
	assert_false(may_match("/users", "/users/7"));
	assert_false(may_match("/users/{id}/refunds", "/users/7"));
	assert_true(may_match("/1/2/3/4/5/6/7/8/9", "/1/2/3/4/5/6/7/8/9"));
	assert_true(may_match("/1/2/3/4/5/6/7/*", "/1/2/3/4/5/6/7/8/9"));
}
