/* Applies a service's settings to its log, its store and its routes. */
#include "service.h"

#include <stdio.h>

#include "../base/clock.h"
#include "../http/platform.h"

#define REPORT_EVERY_MS 60000

/* Without a report() callback, writes to stderr. */
void
idem_service_report(const struct idem_service *service, const char *sentence)
{
	if (service->report != NULL)
		service->report(service->report_data, sentence);
	else
		(void)fprintf(stderr, "idem: %s\n", sentence);
}

void
idem_service_report_seldom(const struct idem_service *service, atomic_ulong *last_ms, const char *sentence)
{
	if (idem_is_due(last_ms, (unsigned long)idem_clock_ms(CLOCK_MONOTONIC), REPORT_EVERY_MS))
		idem_service_report(service, sentence);
}

bool
idem_service_check_store(const struct idem_service *service, char *why, size_t cap)
{
	const char *sign = idem_platform_find(NULL);

	if (!service->route.settings.refuses_local_store || !service->idem->uri.kind->in_region ||
	    sign == NULL)
		return true;
	(void)snprintf(why, cap,
	               "%s is set, so each instance would have its own memory store and execute each key "
	               "again. Use Redis or PostgreSQL, or first set \"local_store\" to \"allow\".",
	               sign);
	return false;
}

/*
 * Tells whether the route ignores the program's scope and trust settings.  That is so with caller=shared, and
 * for webhook events, which have no user.
 */
static bool
has_own_callers(const struct route *route)
{
	return route->shares_keys || (route->base.terms != NULL && route->base.terms->event_space.len > 0);
}

/* A route's own settings and its contract override the service's settings. */
static struct idem_settings
merge_settings(const struct idem_service *service, const struct route *route)
{
	struct idem_settings all = route->given, outer = service->given;

	if (all.retries_doubts != IDEM_UNSET || all.is_repeatable == true)
		all.asks = false;
	if (has_own_callers(route)) {
		all.sources = idem_bytes_of(route->shares_keys ? "shared" : "header");
		all.trust = IDEM_TRUSTS_UNVERIFIED;
	}
	if (route->base.terms != NULL)
		outer.key_header = (struct idem_bytes){0};
	idem_settings_inherit(&all, &outer);
	for (size_t i = 0; i < IDEM_WARN_COUNT; i++)
		all.silenced.has[i] |= outer.silenced.has[i];
	return all;
}

void
idem_service_configure_route(struct idem_service *service, struct route *route)
{
	const struct idem_settings all = merge_settings(service, route);
	const struct idem_route *outer = &service->route;
	struct idem_route *base = &route->base;

	base->driver = outer->driver;
	base->reply = outer->reply;
	base->end = outer->end;
	base->reports_no_response = outer->reports_no_response;
	base->fixed_trust = has_own_callers(route) ? NULL : outer->fixed_trust;
	idem_route_configure(base, &all);
	base->rules.hidden = outer->rules.hidden;
	base->rules.hidden_count = outer->rules.hidden_count;
	if (base->terms != NULL)
		idem_terms_apply(base);

	/* A contract for webhooks has its own rules for outcomes, keys and bodies. */
	if (base->rules.is_for_events)
		return;
	if (service->take_outcomes != NULL)
		service->take_outcomes(service, base);
	base->rules.key = outer->rules.key;
	if (base->terms != NULL)
		base->rules.key.syntax = base->terms->key_syntax;
	if (route->given.body_mode == IDEM_UNSET) {
		const bool has_key_in_json = base->body_rules.keep_json;

		base->body_rules = outer->body_rules;
		if (has_key_in_json) {
			base->body_rules.keep_json = true;
			base->body_rules.json_max = IDEM_ROUTE_JSON_MAX;
		}
		base->idle_settings = outer->idle_settings;
	}
}
