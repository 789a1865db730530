/* Tells a transaction to which SQL schema it must write its record. */
#include <stdio.h>

#include "../stores/uri.h"
#include "driver.h"

void
idem_driver_name_schema(const struct idem_driver *driver, char ret_name[IDEM_SCHEMA_NAME_SIZE])
{
	static const char option[] = "schema=";
	const char *mark = strchr(driver->uri->address, '?');
	char value[3 * IDEM_SCHEMA_NAME_SIZE] = "";

	while (mark != NULL && strncmp(mark + 1, option, strlen(option)) != 0)
		mark = strchr(mark + 1, '&');
	if (mark != NULL)
		(void)snprintf(value, sizeof value, "%.*s", (int)strcspn(mark + 1 + strlen(option), "&"),
		               mark + 1 + strlen(option));
	(void)snprintf(ret_name, IDEM_SCHEMA_NAME_SIZE, "%.*s", IDEM_SCHEMA_NAME_SIZE - 1,
	               mark != NULL && idem_percent_decode(value) ? value : "idem");
}
