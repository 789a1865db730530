/*
 * Chooses which requests are logged with the warning route-missing.  That warning is for a request that has a
 * key but matches no route.
 *
 * The log names each path once.  Clients choose the paths, so logging has a rate limit.  If the limit
 * suppresses a line, a later request for that path is logged instead.  Each group of similar paths has its
 * own lower limit, so that it cannot use up the overall limit.
 */
#ifndef IDEM_WARNINGS_UNROUTED_H
#define IDEM_WARNINGS_UNROUTED_H

#include <stdatomic.h>
#include <time.h>

#include "catalog.h"

#define IDEM_UNROUTED_NAMED_PATHS 256
#define IDEM_UNROUTED_PATH_GROUPS 251

/*
 * This struct starts zeroed.  Threads or processes share it without a lock, because a race causes only an
 * extra log line.
 */
struct idem_unrouted {
	/* A ring with the hashes of the latest paths in the log. */
	atomic_uint count, named[IDEM_UNROUTED_NAMED_PATHS];

	/*
	 * The time at which each rate limit allows a whole burst of log lines again: the overall limit, and
	 * the limit of each group of similar paths.
	 */
	_Atomic time_t refilled, group_refilled[IDEM_UNROUTED_PATH_GROUPS];
};

/*
 * Writes a route such as "POST /users/{id}/refunds" for the request.  "path" must be percent-decoded, and is
 * overwritten.  A long route is cut.
 */
void idem_unrouted_suggest_route(struct idem_bytes method, char *path, size_t path_len,
                                 char ret_route[IDEM_SUBJECT_SIZE]);

/*
 * Reserves a log line for the route.  Returns false if the route was already logged, or the rate limit allows
 * no line now.
 */
bool idem_unrouted_reserve_line(struct idem_unrouted *state, struct idem_bytes route, time_t now_s);

#endif
