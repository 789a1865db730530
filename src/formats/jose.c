/* The encodings that tokens and keys share. */
#include "jose.h"

#include <stdio.h>
#include <stdlib.h>

#include "../base/utf8.h"

static bool
is_same(const struct idem_json *json, const struct idem_json_value *a, const struct idem_json_value *b)
{
	return a->type == b->type && idem_json_is_scalar(a) &&
	       idem_jose_equal(idem_json_text(json, a), idem_json_text(json, b));
}

struct idem_json_value *
idem_jose_member(struct idem_jose_object *object, const char *name)
{
	struct idem_json_value *found = NULL, *end = idem_json_after(object->value);

	if (object->value->type != IDEM_JSON_OBJECT)
		return NULL;
	for (struct idem_json_value *each = object->value + 1; each < end; each = idem_json_after(each + 1)) {
		if (idem_jose_is(idem_json_text(object->json, each), name)) {
			object->ambiguous |= found != NULL && !is_same(object->json, found, each + 1);
			found = each + 1;
		}
	}
	if (found == NULL || found->type != IDEM_JSON_NULL)
		return found;
	object->has_null = true;
	return NULL;
}

struct idem_bytes
idem_jose_text(const struct idem_json *json, const struct idem_json_value *value)
{
	if (value == NULL || (value->type != IDEM_JSON_STRING && value->type != IDEM_JSON_INTEGER))
		return (struct idem_bytes){NULL, 0};
	return idem_json_text(json, value);
}

static int
digit_value(char c)
{
	if (c >= 'A' && c <= 'Z')
		return c - 'A';
	if (c >= 'a' && c <= 'z')
		return c - 'a' + 26;
	if (c >= '0' && c <= '9')
		return c - '0' + 52;
	if (c == '-' || c == '+')
		return 62;
	return c == '_' || c == '/' ? 63 : -1;
}

/*
 * Decodes by hand, because OpenSSL's decoder lacks the URL alphabet.  Accepts padding, which RFC 7515 forbids
 * but AWS's load balancer writes.
 */
bool
idem_jose_decode(struct idem_bytes text, uint8_t *out, size_t *ret_len)
{
	const char *p = text.data;
	unsigned bits = 0, count = 0;
	size_t len = 0;

	for (int i = 0; i < 2 && text.len > 0 && p[text.len - 1] == '='; i++)
		text.len--;
	if (text.len % 4 == 1)
		return false;
	for (size_t i = 0; i < text.len; i++) {
		int digit = digit_value(p[i]);

		if (digit < 0)
			return false;
		bits = (bits << 6 | (unsigned)digit) & 0xffff;
		count += 6;
		if (count >= 8) {
			count -= 8;
			out[len++] = (uint8_t)(bits >> count);
		}
	}
	*ret_len = len;
	return true;
}

void
idem_jose_show(struct idem_bytes id, char shown[IDEM_JOSE_SHOWN_LEN])
{
	const uint8_t *p = id.data;
	size_t len = 0;

	for (size_t i = 0; i < id.len && len + sizeof "%00" <= IDEM_JOSE_SHOWN_LEN; i++) {
		if (p[i] > ' ' && p[i] < 0x7f && strchr("\"\\%<>&'", p[i]) == NULL)
			shown[len++] = (char)p[i];
		else
			len += (size_t)snprintf(shown + len, sizeof "%00", "%%%02X", p[i]);
	}
	shown[len] = '\0';
}

bool
idem_jose_read_time(struct idem_jose_object *claims, const char *name, int64_t *ret_time)
{
	const struct idem_json_value *value = idem_jose_member(claims, name);
	double seconds;

	if (value == NULL || (value->type != IDEM_JSON_INTEGER && value->type != IDEM_JSON_REAL))
		return value == NULL;
	seconds = strtod(idem_json_text(claims->json, value).data, NULL);
	if (seconds >= (double)IDEM_JWT_NEVER)
		*ret_time = IDEM_JWT_NEVER;
	else
		*ret_time = seconds > 0 ? (int64_t)seconds : 0;
	return true;
}

bool
idem_jose_is_unsafe(struct idem_bytes text)
{
	const uint8_t *p = text.data;

	for (size_t i = 0; i < text.len; i++)
		if (p[i] < 0x20 || p[i] == 0x7f)
			return true;
	return text.len > 0 && !idem_is_utf8(text);
}

char *
idem_jose_put(char *out, struct idem_bytes text)
{
	memcpy(out, text.data, text.len);
	return out + text.len;
}

char *
idem_jose_put_escaped(char *out, struct idem_bytes text, const char *special, const char *first,
                      const char *second)
{
	const char *p = text.data;

	for (size_t i = 0; i < text.len; i++) {
		const char *escape = p[i] == special[0] ? first : second;

		if (p[i] == special[0] || p[i] == special[1])
			out = idem_jose_put(out, (struct idem_bytes){escape, strlen(escape)});
		else
			*out++ = p[i];
	}
	return out;
}
