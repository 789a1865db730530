/* Reads a server's texts: the answer to INFO, and errors.  Managed servers may omit any field of INFO. */
#include <stdlib.h>

#include "internal.h"

const char *
idem_redis_info_field(const char *info, const char *name)
{
	size_t len = strlen(name);

	while (info != NULL) {
		if (strncmp(info, name, len) == 0 && info[len] == ':')
			return info + len + 1;
		info = strchr(info, '\n');
		info = info != NULL ? info + 1 : NULL;
	}
	return NULL;
}

bool
idem_redis_info_is(const char *info, const char *name, const char *value)
{
	const char *found = idem_redis_info_field(info, name);

	return found != NULL && strncmp(found, value, strlen(value)) == 0;
}

bool
idem_redis_info_number(const char *info, const char *name, uint64_t *ret)
{
	const char *found = idem_redis_info_field(info, name);

	if (found == NULL || *found < '0' || *found > '9')
		return false;
	*ret = strtoull(found, NULL, 10);
	return true;
}

bool
idem_redis_info_text(const char *info, const char *name, char value[INFO_VALUE_MAX])
{
	const char *found = idem_redis_info_field(info, name);

	if (found == NULL)
		found = "";
	(void)idem_say(value, INFO_VALUE_MAX, 0, "%.*s", (int)strcspn(found, "\r\n"), found);
	return value[0] != '\0';
}

/* The text of a permission error differs between server versions. */
bool
idem_redis_is_denied(const char *error)
{
	return strncmp(error, "NOPERM", 6) == 0 || strstr(error, "user executing the script can't") != NULL ||
	       strstr(error, "ACL failure in script") != NULL;
}

bool
idem_redis_is_forbidden(const char *error)
{
	return strncmp(error, "NOPERM", 6) == 0 || strncmp(error, "ERR unknown command", 19) == 0;
}
