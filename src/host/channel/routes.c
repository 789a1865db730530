/* Creates a route from its encoded form, which a package got from IDEM_FUNCTION_CHECK. */
#include <stdio.h>

#include "parts.h"

/*
 * Sets one option.  "silence" may occur several times, so the warnings that were silenced earlier stay
 * silenced.
 */
static bool
set_option(struct idem_settings *settings, struct idem_field option, struct idem_option_fault *fault)
{
	const struct idem_warning_set earlier = settings->silenced;

	(void)snprintf(fault->name, sizeof fault->name, "%.*s", (int)option.name.len,
	               (const char *)option.name.data);
	if (!idem_settings_set(settings, option.name, option.value, fault->why))
		return false;
	for (size_t i = 0; i < IDEM_WARN_COUNT; i++)
		settings->silenced.has[i] |= earlier.has[i];
	return true;
}

static int
read_settings(struct channel_route *route, struct idem_bytes in, struct idem_option_fault *fault)
{
	uint32_t language = idem_wire_read_number(&in);
	struct idem_fields options = {0};
	struct idem_field *array;
	int rc = IDEM_OK;

	route->base.language = (enum idem_language)(language % IDEM_LANGUAGE_COUNT);
	idem_settings_init(&route->given, idem_wire_read_number(&in) != 0 ? IDEM_HOST_JOB : IDEM_HOST_NODE);
	array = idem_wire_read_fields(&in, &options);
	if (array == NULL)
		return IDEM_E_NOMEM;
	for (size_t i = 0; rc == IDEM_OK && i < options.count; i++)
		if (!set_option(&route->given, options.all[i], fault))
			rc = IDEM_E_INVALID;
	free(array);
	if (rc == IDEM_OK)
		rc = idem_terms_read(&route->given, fault, &route->base.terms);
	if (rc == IDEM_OK)
		rc = idem_ignored_read(&route->base.ignored, route->base.terms, &route->given, fault);
	return rc;
}

int
idem_channel_create_route(struct idem_driver *driver, struct idem_bytes bytes,
                          struct idem_option_fault *fault, struct channel_route **ret_route)
{
	struct channel_route *route = calloc(1, sizeof *route + bytes.len);
	int rc;

	if (route == NULL)
		return IDEM_E_NOMEM;
	if (bytes.len > 0)
		memcpy(route->bytes, bytes.data, bytes.len);
	route->users = 1;
	rc = read_settings(route, (struct idem_bytes){route->bytes, bytes.len}, fault);
	if (rc != IDEM_OK) {
		idem_channel_drop_route(route);
		return rc;
	}
	route->len = bytes.len;
	route->base.driver = driver;
	idem_route_configure(&route->base, &route->given);
	if (route->base.terms != NULL)
		idem_terms_apply(&route->base);
	*ret_route = route;
	return IDEM_OK;
}

void
idem_channel_drop_route(struct channel_route *route)
{
	if (route == NULL || --route->users > 0)
		return;
	idem_ignored_clear(&route->base.ignored);
	idem_terms_free(route->base.terms);
	free(route);
}

bool
idem_channel_is_for_jobs(struct idem_bytes route)
{
	(void)idem_wire_read_number(&route);
	return idem_wire_read_number(&route) != 0;
}
