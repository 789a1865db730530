/* Notices requests that have a key but no route, as when the server is mounted under a prefix. */
#include "web.h"

#include <stdio.h>

#include "../base/clock.h"

static bool
is_key_header(const struct idem_service *service, struct idem_bytes name)
{
	for (const struct route *route = service->routes; route != NULL; route = route->next)
		if (is_same_name(name, route->base.settings.key_header))
			return true;
	return IS_NAMED(name, "Idempotency-Key") || IS_NAMED(name, "X-Idempotency-Key");
}

static bool
has_key(const struct idem_service *service, struct idem_fields fields)
{
	for (size_t i = 0; i < fields.count; i++)
		if (fields.all[i].value.len > 0 && is_key_header(service, fields.all[i].name))
			return true;
	return false;
}

static void
report(const struct idem_service *service, const char *route)
{
	const struct idem_particulars about = {.detail = idem_bytes_of(route), .is_web = true};
	char message[IDEM_MESSAGE_SIZE], sentence[IDEM_MESSAGE_SIZE + 64];
	struct idem_wording wording;

	idem_warning_word_at(IDEM_WARN_ROUTE_MISSING, IDEM_HOST_ADAPTER, &about, &wording);
	idem_warning_compose(&wording, message);
	(void)snprintf(sentence, sizeof sentence, "%s [%s]", message, wording.code);
	idem_service_report(service, sentence);
}

void
idem_web_note_unrouted(struct idem_web *web, const char *method, char *path, struct idem_fields fields)
{
	const time_t now_s = (time_t)(idem_clock_ms(CLOCK_MONOTONIC) / 1000);
	char route[IDEM_SUBJECT_SIZE];

	if (web->service.route.settings.silenced.has[IDEM_WARN_ROUTE_MISSING] ||
	    !idem_service_has_method(idem_bytes_of("POST PUT PATCH DELETE"), idem_bytes_of(method)) ||
	    !has_key(&web->service, fields))
		return;
	path += idem_service_skip_host(path) - path;
	idem_unrouted_suggest_route(idem_bytes_of(method), path, strlen(path), route);
	if (idem_unrouted_reserve_line(&web->unrouted, idem_bytes_of(route), now_s))
		report(&web->service, route);
}
