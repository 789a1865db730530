/* Keeps a service's list of routes, and rejects invalid or duplicate routes. */
#include "service.h"

#include <stdio.h>
#include <stdlib.h>

#include "../formats/route.h"
#include "../warnings/idle.h"

void
idem_service_free_routes(struct route *route)
{
	while (route != NULL) {
		struct route *next = route->next;

		idem_ignored_clear(&route->base.ignored);
		idem_terms_free(route->base.terms);
		free(route);
		route = next;
	}
}

static bool
check_settings(const struct route *route, struct idem_option_fault *fault)
{
	const struct idem_settings *given = &route->given, *final = &route->base.settings;
	const struct idem_setting_use use = {.given = given, .final = final, .asks = final->asks};
	const struct idem_idle_rule *idle = idem_find_idle_rule(&use);

	if (given->is_repeatable == true && given->retries_doubts == false)
		return idem_service_refuse_line(fault, "repeatable",
		                                "runs a key in doubt again, so it cannot be combined with "
		                                "in-doubt=reject; set only one of them");
	if (idle == NULL)
		return true;
	(void)snprintf(fault->name, sizeof fault->name, "%s", idle->name);
	(void)snprintf(fault->why, sizeof fault->why, "would have no effect, because it needs %s",
	               idle->detail);
	return false;
}

static bool
share_method(const struct route *one, const struct route *other)
{
	for (struct idem_bytes rest = one->given.methods; rest.len > 0;)
		if (idem_service_has_method(other->given.methods, idem_bytes_split(&rest, ' ')))
			return true;
	return false;
}

static bool
insert(struct idem_service *service, struct route *route, struct idem_option_fault *fault)
{
	struct route **place = &service->routes;

	for (; *place != NULL; place = &(*place)->next) {
		int order = idem_route_compare((*place)->pattern, route->pattern);

		if (order > 0)
			break;
		if (order == 0 && share_method(*place, route))
			return idem_service_refuse_line(
				fault, "", "an earlier route has the same method and path; merge them");
	}
	route->next = *place;
	*place = route;
	service->guards_only_routes |= !route->is_off;
	return true;
}

/* IDEM_OK: the service owns the route.  Otherwise IDEM_E_NOMEM, or IDEM_E_INVALID with a fault. */
static int
add_route(struct idem_service *service, struct route *route, struct idem_option_fault *fault)
{
	int rc;

	route->base.is_web = service->route.is_web;
	if (!idem_service_read_line(route, fault))
		return IDEM_E_INVALID;
	rc = idem_terms_read(&route->given, fault, &route->base.terms);
	if (rc == IDEM_OK)
		rc = idem_ignored_read(&route->base.ignored, route->base.terms, &route->given, fault);
	if (rc != IDEM_OK)
		return rc;
	idem_service_configure_route(service, route);
	return check_settings(route, fault) && insert(service, route, fault) ? IDEM_OK : IDEM_E_INVALID;
}

static void
explain(const char *line, struct idem_option_fault *fault, char *why, size_t cap)
{
	/* A URL is left out, because it may have a password. */
	const char *url = strstr(line, "://");
	size_t len = url != NULL ? (size_t)(url - line) : strcspn(line, "\r\n");

	for (char *at = fault->name; (at = strchr(at, '_')) != NULL;)
		*at = '-';
	(void)snprintf(why, cap, "Cannot add the route \"%.*s%s\": %s%s%s.", (int)len, line,
	               url != NULL ? "://..." : "", fault->name, fault->name[0] != '\0' ? " " : "",
	               fault->why);
}

int
idem_service_add_route(struct idem_service *service, const char *line, char *why, size_t cap)
{
	size_t size = strlen(line) + 1;
	struct route *route = calloc(1, sizeof *route + size);
	struct idem_option_fault fault;
	int rc = IDEM_E_NOMEM;

	if (route != NULL) {
		memcpy(route->text, line, size);
		rc = add_route(service, route, &fault);
	}
	if (rc == IDEM_OK)
		return IDEM_OK;
	if (rc == IDEM_E_NOMEM)
		(void)idem_service_refuse_line(&fault, "", "out of memory");
	explain(line, &fault, why, cap);
	idem_service_free_routes(route);
	return rc;
}
