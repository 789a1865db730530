/* The text of a UUID: RFC 9562, section 4. */
#ifndef IDEM_UUID_H
#define IDEM_UUID_H

#include <idem/types.h>

#define IDEM_UUID_LEN 36

/* Ignores letter case.  The loop has no branch, because a processor cannot predict random digits. */
static inline bool
idem_is_uuid(const char *text, size_t len)
{
	uint8_t digits = 0;

	if (len != IDEM_UUID_LEN || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-')
		return false;
	for (size_t i = 0; i < IDEM_UUID_LEN; i++)
		digits +=
			(uint8_t)(((uint8_t)(text[i] - '0') < 10) | ((uint8_t)((text[i] | 0x20) - 'a') < 6));
	return digits == IDEM_UUID_LEN - 4;
}

#endif
