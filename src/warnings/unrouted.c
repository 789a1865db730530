/* Chooses the log lines for the warning route-missing: see unrouted.h. */
#include "unrouted.h"

#include <stdio.h>

#include "../base/bytes.h"
#include "../formats/path_ids.h"
#include "../formats/path_secrets.h"

struct limit {
	time_t burst;      /* how many lines may be logged at once */
	time_t interval_s; /* after a burst, one more line is allowed every interval_s seconds */
};

/* Tells whether a path segment may be logged as it is.  Ids, masked secrets and unusual bytes may not. */
static bool
is_name(struct idem_bytes segment)
{
	static const char signs[] = "-_.~:";
	const unsigned char *text = segment.data;

	for (size_t i = 0; i < segment.len; i++)
		if (!isalnum(text[i]) && memchr(signs, text[i], sizeof signs - 1) == NULL)
			return false;
	return !idem_path_segment_is_id(segment.data, segment.len);
}

void
idem_unrouted_suggest_route(struct idem_bytes method, char *path, size_t path_len,
                            char ret_route[IDEM_SUBJECT_SIZE])
{
	struct idem_bytes rest = {path, idem_path_mask(path, path_len, IDEM_PATH_CONFIGURED)};

	(void)idem_bytes_split(&rest, '/');
	(void)snprintf(ret_route, IDEM_SUBJECT_SIZE, "%.*s ", (int)method.len, (const char *)method.data);
	do {
		struct idem_bytes segment = idem_bytes_split(&rest, '/');
		size_t len = strlen(ret_route);

		if (!is_name(segment))
			segment = idem_bytes_of("{id}");
		(void)snprintf(ret_route + len, IDEM_SUBJECT_SIZE - len, "/%.*s", (int)segment.len,
		               (const char *)segment.data);
	} while (rest.len > 0);
}

/* Paths are similar if they have the same first segment and the same depth. */
static size_t
find_group(struct idem_bytes route)
{
	struct idem_bytes first;
	size_t depth;

	(void)idem_bytes_split(&route, '/');
	first = idem_bytes_split(&route, '/');
	for (depth = 0; route.len > 0; depth++)
		(void)idem_bytes_split(&route, '/');
	return (size_t)(idem_bytes_mix(depth, first) % IDEM_UNROUTED_PATH_GROUPS);
}

/*
 * Counts one more log line against a rate limit.  Returns the time when the limit's token bucket will be full
 * again, or 0 if the line exceeds the limit.
 */
static time_t
add_line(struct limit limit, time_t refilled, time_t now_s)
{
	refilled = (refilled > now_s ? refilled : now_s) + limit.interval_s;
	return refilled - now_s <= limit.burst * limit.interval_s ? refilled : 0;
}

bool
idem_unrouted_reserve_line(struct idem_unrouted *state, struct idem_bytes route, time_t now_s)
{
	static const struct limit of_all = {30, 60}, of_group = {10, 600};
	const unsigned hash = (unsigned)idem_bytes_mix(0, route);
	const size_t group = find_group(route);
	const time_t refilled = add_line(of_all, state->refilled, now_s);
	const time_t group_refilled = add_line(of_group, state->group_refilled[group], now_s);

	if (refilled == 0 || group_refilled == 0)
		return false;
	for (size_t i = 0; i < IDEM_UNROUTED_NAMED_PATHS; i++)
		if (state->named[i] == hash)
			return false;
	state->named[state->count++ % IDEM_UNROUTED_NAMED_PATHS] = hash;
	state->refilled = refilled;
	state->group_refilled[group] = group_refilled;
	return true;
}
