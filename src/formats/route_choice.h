/*
 * Chooses between the routes that match a request's path.
 *
 * Only the application knows which spellings of a path it treats as equal, such as "/Pay" and "/pay".  So an
 * exact match wins, unless a route with another spelling guards more strictly.
 */
#ifndef IDEM_FORMATS_ROUTE_CHOICE_H
#define IDEM_FORMATS_ROUTE_CHOICE_H

#include <stdbool.h>
#include <stddef.h>

struct idem_rated_route {
	void *route; /* the hosting program's route object, or NULL */
	/* how strictly the route guards, as the hosting program rates it; more is safer */
	unsigned protection;
};

/* Zero the members "exact" and "similar" before the first idem_route_offer(). */
struct idem_route_choice {
	/*
	 * Among inexact matches, choose the first route instead of the safest.  The gateway sets this to stay
	 * compatible with existing configurations.
	 */
	bool keeps_first_similar;
	struct idem_rated_route exact, similar;
};

static inline struct idem_rated_route
idem_route_choose_safer(struct idem_rated_route preferred, struct idem_rated_route other)
{
	return other.protection > preferred.protection ? other : preferred;
}

/*
 * Call this for each matching route, in the order of idem_route_compare().  Returns true if the remaining
 * routes can be skipped.
 */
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
