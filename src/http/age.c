/*
 * Decides whether a request is too old for its key to count as new, from the time when the request was first
 * sent.
 */
#include <string.h>

#include "../base/ascii.h"
#include "../base/hex.h"
#include "../base/uuid.h"
#include "rules.h"

#define HEX_UUID_LEN 32
#define ULID_LEN 26

#define HEX_DIGITS "0123456789ABCDEFabcdef"
#define ULID_DIGITS HEX_DIGITS "GHJKMNPQRSTVWXYZghjkmnpqrstvwxyz"

static bool
is_one_of(char c, const char *allowed)
{
	return c != '\0' && strchr(allowed, c) != NULL;
}

/* Finds the UUID at the end of a key, and returns the digit of its version, or 0. */
static int
read_uuid(struct idem_bytes key, const char **ret_uuid)
{
	if (key.len < IDEM_UUID_LEN)
		return 0;
	*ret_uuid = (const char *)key.data + key.len - IDEM_UUID_LEN;
	return idem_is_uuid(*ret_uuid, IDEM_UUID_LEN) && is_one_of((*ret_uuid)[19], "89abAB")
	               ? (*ret_uuid)[14]
	               : 0;
}

bool
idem_http_is_random(struct idem_bytes key)
{
	const char *uuid;
	int version = read_uuid(key, &uuid);

	return version == '4' || version == '7';
}

/* Returns the length of the key's longest ending that has only the allowed characters. */
static size_t
measure_ending(struct idem_bytes key, const char *allowed)
{
	const char *text = key.data;
	size_t start = key.len;

	while (start > 0 && is_one_of(text[start - 1], allowed))
		start--;
	return key.len - start;
}

/* Checks the UUID's version and variant, and that it is not the end of a longer digest. */
static bool
ends_in_hex_uuid(struct idem_bytes key)
{
	const char *uuid;

	if (measure_ending(key, HEX_DIGITS) != HEX_UUID_LEN)
		return false;
	uuid = (const char *)key.data + key.len - HEX_UUID_LEN;
	return is_one_of(uuid[12], "47") && is_one_of(uuid[16], "89abAB");
}

/* A ULID begins with its time, whose first two digits are 01 or 02 from 2004 to 2074. */
static bool
ends_in_ulid(struct idem_bytes key)
{
	const char *ulid;

	if (measure_ending(key, ULID_DIGITS) < ULID_LEN || measure_ending(key, HEX_DIGITS) >= ULID_LEN)
		return false;
	ulid = (const char *)key.data + key.len - ULID_LEN;
	return ulid[0] == '0' && is_one_of(ulid[1], "12");
}

bool
idem_http_is_unique(struct idem_bytes key)
{
	const char *uuid;
	int version = read_uuid(key, &uuid);

	return version == '1' || version == '6' || ends_in_hex_uuid(key) || ends_in_ulid(key);
}

/* RFC 9562, section 5.7: the first 48 bits are the time. */
bool
idem_http_read_uuid7(struct idem_bytes key, uint64_t *ret_ms)
{
	const char *uuid;

	if (read_uuid(key, &uuid) != '7')
		return false;
	*ret_ms = 0;
	for (const char *p = uuid; p < uuid + 13; p++)
		if (*p != '-')
			*ret_ms = 16 * *ret_ms + (uint64_t)idem_hex_digit(idem_ascii_lower(*p));
	return true;
}

/*
 * If the client's clock is ahead, a request seems younger than it is.  So skew_ms is subtracted from the ttl.
 */
enum idem_http_age
idem_http_judge_age(uint64_t first_sent_ms, uint64_t now_ms, uint64_t ttl_ms, uint64_t skew_ms)
{
	if (first_sent_ms > now_ms + skew_ms)
		return IDEM_HTTP_AGE_FUTURE;
	return first_sent_ms + ttl_ms <= now_ms + skew_ms ? IDEM_HTTP_AGE_EXPIRED : IDEM_HTTP_AGE_RECENT;
}
