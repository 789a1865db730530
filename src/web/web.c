/* Creates, configures and frees a struct idem_web. */
#include "web.h"

#include <stdio.h>
#include <stdlib.h>

/* The arguments of one idem_web_set(). */
struct setting_text {
	struct setting_text *next;
	char name[]; /* the value follows it */
};

static int
lack_memory(char *why, size_t cap)
{
	(void)snprintf(why, cap, "Out of memory.");
	return IDEM_E_NOMEM;
}

static void
init_service(struct idem_service *service, struct idem *idem)
{
	struct idem_settings *given = &service->given;

	service->idem = idem;
	service->route.driver = &idem->driver;
	service->route.reply = idem_web_take_reply;
	service->route.end = idem_bridge_wake;
	service->route.is_web = true;
	idem_settings_init(given, IDEM_HOST_ADAPTER);
	given->ttl_ms = idem->policy.ttl_ms;
	given->lease_ms = idem->policy.lease_ms;
	given->retries_doubts = idem->policy.retry_in_doubt;
	/*
	 * the program identifies the caller, like a program that sets settings.scope in the libmicrohttpd
	 * adapter
	 */
	given->sources = idem_bytes_of("callback");
	/* callers are unverified, unless idem_web_begin() is given a user */
	given->trust = IDEM_TRUSTS_UNVERIFIED;
	given->has_labels = true;
}

int
idem_web_new(struct idem *idem, const char *defaults, struct idem_web **ret_web, char *why, size_t cap)
{
	struct idem_web *web = calloc(1, sizeof *web);
	int rc;

	if (web == NULL)
		return lack_memory(why, cap);
	init_service(&web->service, idem);
	idem_route_configure(&web->service.route, &web->service.given);
	rc = defaults != NULL ? idem_web_set(web, "defaults", defaults, why, cap) : IDEM_OK;
	if (rc == IDEM_OK)
		*ret_web = web;
	else
		idem_web_free(web);
	return rc;
}

static int
refuse_setting(const char *name, const char *reason, char *why, size_t cap)
{
	(void)snprintf(why, cap, "The setting \"%s\" %s.", name, reason);
	return IDEM_E_INVALID;
}

int
idem_web_set(struct idem_web *web, const char *name, const char *value, char *why, size_t cap)
{
	struct idem_service *service = &web->service;
	char expected[IDEM_EXPECTED_SIZE];
	struct setting_text *text;

	if (value == NULL) /* as when getenv() has found nothing */
		return refuse_setting(name, "needs a value, but got NULL", why, cap);
	if (service->routes != NULL)
		return refuse_setting(name, "must precede the first idem_web_route()", why, cap);
	text = malloc(sizeof *text + strlen(name) + strlen(value) + 2);
	if (text == NULL)
		return lack_memory(why, cap);
	value = memcpy(stpcpy(text->name, name) + 1, value, strlen(value) + 1);
	idem_service_replace_all(text->name, '-', '_');
	if (!idem_settings_set_on_web(&service->given, idem_bytes_of(text->name), idem_bytes_of(value),
	                              expected)) {
		free(text);
		return refuse_setting(name, expected, why, cap);
	}
	text->next = web->texts;
	web->texts = text;
	idem_route_configure(&service->route, &service->given);
	return IDEM_OK;
}

int
idem_web_route(struct idem_web *web, const char *line, char *why, size_t cap)
{
	if (!idem_service_check_store(&web->service, why, cap))
		return IDEM_E_INVALID;
	return idem_service_add_route(&web->service, line, why, cap);
}

void
idem_web_set_report(struct idem_web *web, void (*report)(void *data, const char *sentence), void *data)
{
	web->service.report = report;
	web->service.report_data = data;
}

void
idem_web_free(struct idem_web *web)
{
	if (web == NULL)
		return;
	idem_service_free_routes(web->service.routes);
	while (web->texts != NULL) {
		struct setting_text *next = web->texts->next;

		free(web->texts);
		web->texts = next;
	}
	free(web);
}
