/*
 * Chooses between the routes that match a request's path.
 *
 * Only the application knows which spellings of a path it takes for the same.  So the route that matches the
 * path as it is written wins, unless another spelling leads to a route that protects more.
 */
#ifndef IDEM_FORMATS_ROUTE_CHOICE_H
#define IDEM_FORMATS_ROUTE_CHOICE_H

#include <stdbool.h>
#include <stddef.h>

struct idem_rated_route {
	void *route;         /* the host's own; NULL: none */
	unsigned protection; /* on the host's scale, where more is safer */
};

/* Begin with zeros in exact and similar. */
struct idem_route_choice {
	/*
	 * Of the routes that match only another spelling, the safest counts, unless this asks for the first.
	 * The gateway does, because existing configurations must keep their routes.
	 */
	bool keeps_first_similar;
	struct idem_rated_route exact, similar;
};

static inline struct idem_rated_route
idem_route_choose_safer(struct idem_rated_route preferred, struct idem_rated_route other)
{
	return other.protection > preferred.protection ? other : preferred;
}

/* Takes the matching routes in the order of idem_route_compare().  Returns true once it needs no more. */
static inline bool
idem_route_offer(struct idem_route_choice *choice, struct idem_rated_route match, bool is_exact)
{
	if (is_exact)
		choice->exact = match;
	else if (choice->similar.route == NULL)
		choice->similar = match;
	else if (!choice->keeps_first_similar)
		choice->similar = idem_route_choose_safer(choice->similar, match);
	return is_exact;
}

/* without_route is what applies to a request that matches no route. */
static inline struct idem_rated_route
idem_route_choose(const struct idem_route_choice *choice, struct idem_rated_route without_route)
{
	if (choice->exact.route != NULL)
		return idem_route_choose_safer(choice->exact, choice->similar);
	if (choice->similar.route != NULL)
		return idem_route_choose_safer(choice->similar, without_route);
	return without_route;
}

#endif
