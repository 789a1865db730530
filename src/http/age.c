/* Decides by the time of a request's first sending whether its key may still be new. */
#include <string.h>

#include "rules.h"

#define UUID_LEN 36

/* RFC 9562, section 5.7: the first 48 bits are the time. */
bool
idem_http_read_uuid7(struct idem_bytes key, uint64_t *ret_ms)
{
	static const struct idem_key_rules rules = {IDEM_KEY_LENIENT, IDEM_KEY_UUID_NOCASE, 1, IDEM_KEY_MAX};
	struct idem_key uuid;

	if (key.len < UUID_LEN)
		return false;
	key = (struct idem_bytes){(const char *)key.data + key.len - UUID_LEN, UUID_LEN};
	if (idem_key_from_text(&rules, key, &uuid) != IDEM_KEY_OK || uuid.text[14] != '7' ||
	    strchr("89ab", uuid.text[19]) == NULL)
		return false;
	*ret_ms = 0;
	for (const char *p = uuid.text; p < uuid.text + 13; p++)
		if (*p != '-')
			*ret_ms = 16 * *ret_ms + (uint64_t)(*p <= '9' ? *p - '0' : *p - 'a' + 10);
	return true;
}

/* A clock that is ahead makes a request look younger than its record, so the skew shortens the ttl. */
enum idem_http_age
idem_http_judge_age(uint64_t first_sent_ms, uint64_t now_ms, uint64_t ttl_ms, uint64_t skew_ms)
{
	if (first_sent_ms > now_ms + skew_ms)
		return IDEM_HTTP_AGE_FUTURE;
	return first_sent_ms + ttl_ms <= now_ms + skew_ms ? IDEM_HTTP_AGE_EXPIRED : IDEM_HTTP_AGE_RECENT;
}
