/*
 * A claim as a text: two hexadecimal digits for each of
 *
 *   offset  bytes
 *   0       1  version (1)
 *   1       32 id
 *   33      12 owner
 *   45      4  attempt
 *   49      8  ttl in milliseconds
 *
 * Numbers are big-endian.  PostgreSQL's read_claim() reads it too.
 */
#include <string.h>

#include <idem/claim.h>

#include "../base/hex.h"

#define VERSION 1
#define OWNER_AT (1 + IDEM_ID_LEN)
#define ATTEMPT_AT (OWNER_AT + IDEM_TAG_OWNER_LEN)
#define TTL_AT (ATTEMPT_AT + 4)
#define CLAIM_LEN (TTL_AT + 8)

_Static_assert(IDEM_CLAIM_TEXT_LEN == 2 * CLAIM_LEN, "the header has the length");

static void
put(uint8_t *p, uint64_t value, unsigned bytes)
{
	while (bytes-- > 0) {
		p[bytes] = (uint8_t)value;
		value >>= 8;
	}
}

static uint64_t
get(const uint8_t *p, unsigned bytes)
{
	uint64_t value = 0;

	while (bytes-- > 0)
		value = value << 8 | *p++;
	return value;
}

void
idem_claim_encode(const struct idem_claim *claim, char text[IDEM_CLAIM_TEXT_LEN + 1])
{
	uint8_t bytes[CLAIM_LEN] = {VERSION};

	memcpy(bytes + 1, claim->id.b, IDEM_ID_LEN);
	memcpy(bytes + OWNER_AT, claim->owner, IDEM_TAG_OWNER_LEN);
	put(bytes + ATTEMPT_AT, claim->attempt, 4);
	put(bytes + TTL_AT, claim->ttl_ms, 8);
	idem_hex_write(bytes, CLAIM_LEN, text);
	text[IDEM_CLAIM_TEXT_LEN] = '\0';
}

int
idem_claim_decode(struct idem_bytes text, struct idem_claim *ret_claim)
{
	const char *p = text.data;
	uint8_t bytes[CLAIM_LEN];

	if (text.len < 2 || !idem_hex_read(p, 1, bytes) || bytes[0] < VERSION)
		return IDEM_E_INVALID;
	if (bytes[0] > VERSION)
		return IDEM_E_VERSION;
	if (text.len != IDEM_CLAIM_TEXT_LEN || !idem_hex_read(p, CLAIM_LEN, bytes))
		return IDEM_E_INVALID;
	memcpy(ret_claim->id.b, bytes + 1, IDEM_ID_LEN);
	memcpy(ret_claim->owner, bytes + OWNER_AT, IDEM_TAG_OWNER_LEN);
	ret_claim->attempt = (uint32_t)get(bytes + ATTEMPT_AT, 4);
	ret_claim->ttl_ms = get(bytes + TTL_AT, 8);
	return IDEM_OK;
}
