/* The lists of statuses that a route is given, and the rules that follow from them. */
#ifndef IDEM_HTTP_STATUSES_H
#define IDEM_HTTP_STATUSES_H

#include <idem/judge.h>

/* The maximum length of a default list of statuses. */
#define IDEM_USUAL_STATUSES_MAX 32

struct idem_status_lists {
	/*
	 * The host sets these lists.  If a list is not given, its "entries" must be NULL, not an empty array.
	 */
	struct idem_statuses unknown, retryable, correctable;

	/* Space for the default lists, minus the statuses that the user has put on another list. */
	uint16_t usual_unknown[IDEM_USUAL_STATUSES_MAX], usual_retryable[IDEM_USUAL_STATUSES_MAX];
};

/* Reads a status from 200 to 599, or a class such as "4xx", as an entry of a list.  0: it is neither. */
uint16_t idem_http_parse_status(struct idem_bytes word);

/* The result points into *lists. */
struct idem_judge_rules idem_http_merge_statuses(struct idem_status_lists *lists);

#endif
