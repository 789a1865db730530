/*
 * A service in C: its store, its settings, its routes and its log.  idem/web.h and the libmicrohttpd adapter
 * each have one service.  Their shared code for handling requests is in bridge.h.
 */
#ifndef IDEM_WEB_SERVICE_H
#define IDEM_WEB_SERVICE_H

#include "../calls/handle.h"
#include "../engine/value_memo.h"
#include "../host/terms.h"
#include "../http/fields.h"

/* A route, as given to idem_web_route() or idem_mhd_route(). */
struct route {
	struct route *next;
	struct idem_route base;
	struct idem_settings given; /* the settings from the route's text and its contract */
	const char *pattern;
	bool is_off;
	bool shares_keys; /* caller=shared */
	char text[];      /* a copy of the route's text, into which other members point */
};

/* The owner of this struct zeroes it, and sets all members but the list of routes. */
struct idem_service {
	struct idem *idem;
	struct idem_settings given; /* the settings that the program has given for all routes */
	struct idem_route route;    /* configured from "given" alone; "routes" inherit from it */

	/*
	 * Optional.  Changes which outcome each status means on a route.  Is not called for a webhook's
	 * route.
	 */
	void (*take_outcomes)(struct idem_service *service, struct idem_route *route);

	void (*report)(void *data, const char *sentence); /* NULL: stderr */
	void *report_data;

	struct route *routes;    /* the most specific first */
	bool guards_only_routes; /* at least one route is not "off" */

	atomic_ulong no_caller_ms; /* when a request without a caller was last reported */
	struct idem_value_memo memo;
};

/* Each of the following files uses only the files listed before it. */

/* ---- service.c ---- */

IDEM_PRIVATE_API void idem_service_report(const struct idem_service *service, const char *sentence);

/* Reports at most once a minute.  *last_ms begins as 0. */
IDEM_PRIVATE_API void idem_service_report_seldom(const struct idem_service *service, atomic_ulong *last_ms,
                                                 const char *sentence);

/* Applies the service's settings to a route. */
IDEM_PRIVATE_API void idem_service_configure_route(struct idem_service *service, struct route *route);

/* Returns false if the settings forbid this store in this environment, and writes the reason to "why". */
IDEM_PRIVATE_API bool idem_service_check_store(const struct idem_service *service, char *why,
                                               size_t cap) IDEM_MUST_CHECK;

/* ---- match.c ---- */

struct idem_service_query {
	const char *method;
	const char *path;   /* decoded, as the handler gets it */
	const char *target; /* as it was sent */
	bool is_guarded_without_route;
};

/* Tells whether the method is in a list of methods that are separated by spaces. */
bool idem_service_has_method(struct idem_bytes list, struct idem_bytes method);

/*
 * Skips any scheme and host, which the HTTP server may leave in a target such as http://shop.example/charges.
 */
const char *idem_service_skip_host(const char *url);

/* *ret_route is NULL if no route applies.  False: out of memory. */
IDEM_PRIVATE_API bool idem_service_match(const struct idem_service *service,
                                         const struct idem_service_query *query,
                                         struct route **ret_route) IDEM_MUST_CHECK;

/* ---- line.c ---- */

void idem_service_replace_all(char *text, char from, char to);

/*
 * Parses route->text into the route's other members.  fault->name is empty if the error is not about a
 * setting.
 */
bool idem_service_read_line(struct route *route, struct idem_option_fault *fault) IDEM_MUST_CHECK;

/* Sets the fault, and returns false. */
bool idem_service_refuse_line(struct idem_option_fault *fault, const char *name, const char *why);

/* ---- routes.c ---- */

/* IDEM_OK; or IDEM_E_INVALID or IDEM_E_NOMEM, which why explains. */
IDEM_PRIVATE_API int idem_service_add_route(struct idem_service *service, const char *line, char *why,
                                            size_t cap) IDEM_MUST_CHECK;

/* Frees a route, which may be NULL, and those that follow it. */
IDEM_PRIVATE_API void idem_service_free_routes(struct route *route);

#endif
