/* Distinguishes the ids in a URL's path from its fixed names. */
#ifndef IDEM_FORMATS_PATH_IDS_H
#define IDEM_FORMATS_PATH_IDS_H

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* Numbers, UUIDs, "cus_9s6XKzkNRi" and mail addresses are ids; "v2", "oauth2" and "v1beta1" are not. */
static inline bool
idem_path_segment_is_id(const char *name, size_t len)
{
	size_t digits = 0, capitals = 0;

	if (memchr(name, '%', len) != NULL)
		return false;
	for (size_t i = 0; i < len; i++) {
		digits += isdigit((uint8_t)name[i]) != 0;
		capitals += isupper((uint8_t)name[i]) != 0;
	}
	return len > 0 && (digits == len || digits >= 3 || memchr(name + 1, '@', len - 1) != NULL ||
	                   (len >= 12 && digits + capitals > len / 3) ||
	                   (digits > 0 && digits < len && ispunct((uint8_t)name[len - digits - 1]) &&
	                    name[len - digits - 1] != '.'));
}

#endif
