/*
 * Chooses which requests are logged with the warning route-missing, which is about requests with a key but no
 * route.
 *
 * The log names each path once.  Clients choose the paths, so the lines have a rate limit, and a path that
 * exceeds the limit is logged at a later request.  Similar paths share a lower limit, which leaves room for
 * other paths.
 */
#ifndef IDEM_WARNINGS_UNROUTED_H
#define IDEM_WARNINGS_UNROUTED_H

#include <stdatomic.h>
#include <time.h>

#include "catalog.h"

#define IDEM_UNROUTED_NAMED_PATHS 256
#define IDEM_UNROUTED_PATH_GROUPS 251

/* It begins zeroed.  Threads or processes share it without a lock: a race only adds a line. */
struct idem_unrouted {
	/* A ring with the hashes of the latest paths in the log. */
	atomic_uint count, named[IDEM_UNROUTED_NAMED_PATHS];

	/* When each limit allows its whole burst again. */
	_Atomic time_t refilled, group_refilled[IDEM_UNROUTED_PATH_GROUPS];
};

/*
 * Writes a route such as "POST /users/{id}/refunds" for a decoded path, which it overwrites.  A long route is
 * cut.
 */
void idem_unrouted_suggest_route(struct idem_bytes method, char *path, size_t path_len,
                                 char ret_route[IDEM_SUBJECT_SIZE]);

/*
 * Reserves a log line for the route.  Returns false if the route was already logged, or the rate limit allows
 * no line now.
 */
bool idem_unrouted_reserve_line(struct idem_unrouted *state, struct idem_bytes route, time_t now_s);

#endif
