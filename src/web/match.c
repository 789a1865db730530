/* Finds a request's route.  It tries each way in which a handler might interpret the path. */
#include "service.h"

#include <stdlib.h>

#include "../formats/percent.h"
#include "../formats/route.h"
#include "../formats/route_choice.h"

enum protection {
	GUARDS_NONE,
	GUARDS_WITH_KEY,
	GUARDS_EVENTS, /* a key is optional, but a webhook's sender always sends an event id */
	GUARDS_ALL,
};

struct search {
	struct route *routes;
	struct idem_bytes method;
	struct idem_rated_route without_route;
};

bool
idem_service_has_method(struct idem_bytes list, struct idem_bytes method)
{
	while (list.len > 0)
		if (idem_bytes_equal(idem_bytes_split(&list, ' '), method))
			return true;
	return false;
}

static enum protection
rate(const struct route *route)
{
	if (route->is_off)
		return GUARDS_NONE;
	if (route->base.settings.required)
		return GUARDS_ALL;
	return route->base.rules.is_for_events ? GUARDS_EVENTS : GUARDS_WITH_KEY;
}

/*
 * Matches the path both as decoded and as encoded, because it is still encoded if the program has its own
 * MHD_OPTION_UNESCAPE_CALLBACK.
 */
static struct idem_rated_route
find_route(const struct search *search, struct idem_bytes path)
{
	struct idem_route_choice choice = {0};

	for (struct route *route = search->routes; route != NULL; route = route->next) {
		if (!idem_service_has_method(route->given.methods, search->method) ||
		    (!idem_route_matches(route->pattern, path, false) &&
		     !idem_route_matches(route->pattern, path, true)))
			continue;
		if (idem_route_offer(&choice, (struct idem_rated_route){route, rate(route)},
		                     idem_route_matches_exactly(route->pattern, path)))
			break;
	}
	return idem_route_choose(&choice, search->without_route);
}

const char *
idem_service_skip_host(const char *url)
{
	const char *slash = strchr(url, '/');

	if (slash == NULL || slash == url || strncmp(slash - 1, "://", 3) != 0)
		return url;
	return slash + 2 + strcspn(slash + 2, "/");
}

/* Decodes a path and resolves its "." and "..", in place, as nginx does before a gateway sees the path. */
static struct idem_bytes
resolve(char *path)
{
	size_t len = 0;
	char *rest;

	path[idem_percent_copy(path, strlen(path), 0, path)] = '\0';
	for (char *segment = strtok_r(path, "/\\", &rest); segment != NULL;
	     segment = strtok_r(NULL, "/\\", &rest)) {
		size_t segment_len = strlen(segment);

		if (strcmp(segment, "..") == 0) {
			while (len > 0 && path[--len] != '/')
				continue;
		} else if (strcmp(segment, ".") != 0) {
			if (len > 0)
				path[len++] = '/';
			memmove(path + len, segment, segment_len);
			len += segment_len;
		}
	}
	return (struct idem_bytes){path, len};
}

bool
idem_service_match(const struct idem_service *service, const struct idem_service_query *query,
                   struct route **ret_route)
{
	struct search search = {service->routes, idem_bytes_of(query->method), {NULL, GUARDS_NONE}};
	const char *path = idem_service_skip_host(query->path),
		   *target = idem_service_skip_host(query->target);
	const struct idem_bytes sent = {target, strcspn(target, "?")};
	struct idem_rated_route chosen;

	if (search.routes == NULL) {
		*ret_route = NULL;
		return true;
	}
	if (query->is_guarded_without_route)
		search.without_route.protection = GUARDS_ALL;
	chosen = find_route(&search, idem_bytes_of(path));

	/*
	 * Also match the path as it was sent: a path parameter may hold "%2F", which decoding has turned into
	 * "/".
	 */
	if (idem_ascii_contains(sent, "%2f"))
		chosen = idem_route_choose_safer(chosen, find_route(&search, sent));
	if (strpbrk(path, ".%") != NULL) {
		char *copy = strdup(path);

		if (copy == NULL)
			return false;
		chosen = idem_route_choose_safer(chosen, find_route(&search, resolve(copy)));
		free(copy);
	}
	*ret_route = chosen.route;
	return true;
}
