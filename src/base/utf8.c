/* Well-formed UTF-8: RFC 3629, section 4. */
#include "utf8.h"

#include <string.h>

#include "bytes.h"

/* How many bytes follow a lead byte, and the range of the first of them; 0: none may. */
static size_t
followers(uint8_t lead, uint8_t *low, uint8_t *high)
{
	*low = 0x80;
	*high = 0xbf;
	if (lead >= 0xc2 && lead <= 0xdf)
		return 1;
	if (lead >= 0xe0 && lead <= 0xef) {
		if (lead == 0xe0)
			*low = 0xa0; /* no longer than needed */
		if (lead == 0xed)
			*high = 0x9f; /* no surrogates */
		return 2;
	}
	if (lead >= 0xf0 && lead <= 0xf4) {
		if (lead == 0xf0)
			*low = 0x90;
		if (lead == 0xf4)
			*high = 0x8f; /* nothing beyond U+10FFFF */
		return 3;
	}
	return 0;
}

/* How many bytes at the start are well-formed. */
static size_t
valid_len(struct idem_bytes bytes)
{
	const uint8_t *p = bytes.data;

	for (size_t i = 0; i < bytes.len;) {
		uint8_t low, high;
		size_t n;

		if (p[i] < 0x80) {
			i++;
			continue;
		}
		n = followers(p[i], &low, &high);
		if (n == 0 || bytes.len - i <= n)
			return i;
		for (size_t k = 1; k <= n; k++) {
			if (p[i + k] < low || p[i + k] > high)
				return i;
			low = 0x80;
			high = 0xbf;
		}
		i += n + 1;
	}
	return bytes.len;
}

bool
idem_is_utf8(struct idem_bytes bytes)
{
	return valid_len(bytes) == bytes.len;
}

void
idem_utf8_repair(uint8_t *data, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		i += valid_len((struct idem_bytes){data + i, len - i});
		if (i < len)
			data[i] = '?';
	}
}

struct idem_character
idem_utf8_read(struct idem_bytes text)
{
	const uint8_t *p = text.data;
	uint8_t low, high;
	size_t len = 1 + followers(p[0], &low, &high);
	uint32_t code;

	if (len == 1 || len > text.len || !idem_is_utf8((struct idem_bytes){p, len}))
		return (struct idem_character){.code = p[0], .len = 1, .is_valid = p[0] < 0x80};
	code = p[0] & (0x7fU >> len);
	for (size_t i = 1; i < len; i++)
		code = code << 6 | (p[i] & 0x3fU);
	return (struct idem_character){.code = code, .len = len, .is_valid = true};
}

bool
idem_is_printable(struct idem_character character)
{
	/* Unicode's categories Cc, Zl and Zp, and its property Bidi_Control. */
	static const struct {
		uint32_t first, last;
	} hidden[] = {{0, 0x1f},        {0x7f, 0x9f},     {0x61c, 0x61c},
	              {0x200e, 0x200f}, {0x2028, 0x202e}, {0x2066, 0x2069}};

	for (size_t i = 0; i < sizeof hidden / sizeof *hidden && character.code >= hidden[i].first; i++)
		if (character.code <= hidden[i].last)
			return false;
	return character.is_valid;
}

size_t
idem_utf8_mask(char *text, size_t len)
{
	size_t kept = 0;

	for (struct idem_bytes rest = {text, len}; rest.len > 0;) {
		struct idem_character character = idem_utf8_read(rest);
		struct idem_bytes bytes = idem_bytes_take(&rest, character.len);

		if (!idem_is_printable(character))
			bytes = idem_bytes_of("?");
		memmove(text + kept, bytes.data, bytes.len);
		kept += bytes.len;
	}
	return kept;
}

size_t
idem_utf8_show(struct idem_bytes text, char *buf, size_t size)
{
	size_t len = 0;

	while (text.len > 0) {
		struct idem_character character = idem_utf8_read(text);
		struct idem_bytes bytes = idem_bytes_take(&text, character.len);

		if (!idem_is_printable(character))
			bytes = idem_bytes_of("?");
		if (bytes.len >= size - len)
			break;
		memcpy(buf + len, bytes.data, bytes.len);
		len += bytes.len;
	}
	buf[len] = '\0';
	return len;
}

size_t
idem_utf8_copy(struct idem_bytes text, char *buf, size_t cap)
{
	size_t len = 0;

	while (text.len > 0) {
		struct idem_character character = idem_utf8_read(text);
		struct idem_bytes bytes = idem_bytes_take(&text, character.len);
		const uint8_t wide[] = {(uint8_t)(0xc0 | character.code >> 6),
		                        (uint8_t)(character.code & 0xbf)};

		if (!character.is_valid)
			bytes = (struct idem_bytes){wide, sizeof wide};
		if (bytes.len > cap - len)
			break;
		memcpy(buf + len, bytes.data, bytes.len);
		len += bytes.len;
	}
	return len;
}
