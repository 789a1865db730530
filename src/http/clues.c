/* Finds what operators can search for in the API's log. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "../formats/jose.h"
#include "../formats/path_secrets.h"
#include "../formats/percent.h"
#include "fields.h"

/* A text shorter than this can occur inside another text by chance. */
#define UNIQUE_MIN 8
/*
 * At most this many bytes of a credential are decoded, to compare them with a caller's name of at most 255
 * bytes.
 */
#define DECODED_MAX 1024

/* Spaces are rejected, which rules out a value that a proxy or a framework has joined from two fields. */
struct idem_bytes
idem_http_read_request_id(struct idem_bytes value)
{
	const unsigned char *p = value.data;

	for (size_t i = 0; i < value.len; i++)
		if (p[i] <= ' ' || p[i] > '~')
			return (struct idem_bytes){0};
	return value;
}

static bool
is_hex(struct idem_bytes text, size_t len)
{
	const char *p = text.data;

	for (size_t i = 0; i < text.len; i++)
		if ((p[i] < '0' || p[i] > '9') && (p[i] < 'a' || p[i] > 'f'))
			return false;
	return text.len == len;
}

static bool
is_hex_id(struct idem_bytes text, size_t len)
{
	return is_hex(text, len) && memcmp(text.data, "00000000000000000000000000000000", len) != 0;
}

/* W3C Trace Context, section 3.2.  Versions after 00 may have more parts. */
struct idem_bytes
idem_http_read_trace_id(struct idem_bytes traceparent)
{
	enum { VERSION_00_LEN = 55 };
	struct idem_bytes rest = traceparent;
	struct idem_bytes version = idem_bytes_split(&rest, '-');
	struct idem_bytes trace = idem_bytes_split(&rest, '-');
	struct idem_bytes parent = idem_bytes_split(&rest, '-');
	struct idem_bytes flags = idem_bytes_split(&rest, '-');

	if (!is_hex(version, 2) || !is_hex_id(trace, 32) || !is_hex_id(parent, 16) || !is_hex(flags, 2) ||
	    idem_bytes_is(version, "ff") ||
	    (idem_bytes_is(version, "00") && traceparent.len > VERSION_00_LEN))
		return (struct idem_bytes){0};
	return trace;
}

static bool
names_credential(struct idem_bytes name)
{
	static const char *const words[] = {"authorization", "cookie", "key",  "token",
	                                    "jwt",           "secret", "sess", "password"};

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (idem_ascii_contains(name, words[i]))
			return !idem_ascii_contains(name, "idempot");
	/* Match "auth" only at the end: X-Auth holds a credential, but X-Auth-User does not. */
	(void)idem_bytes_take(&name, name.len > 4 ? name.len - 4 : 0);
	return idem_ascii_is(name, "auth");
}

static bool
contains(struct idem_bytes text, struct idem_bytes part)
{
	return part.len >= UNIQUE_MIN && part.len <= text.len &&
	       memmem(text.data, text.len, part.data, part.len) != NULL;
}

static bool
overlaps(struct idem_bytes caller, struct idem_bytes secret)
{
	return idem_bytes_equal(caller, secret) || contains(caller, secret) || contains(secret, caller);
}

/*
 * Tells whether the caller's name reveals "word", a part of a credential.  For Basic authentication, the
 * decoded password is compared too.  If there is no password, the user name is compared, because it is then
 * an API key.
 */
static bool
reveals_word(struct idem_bytes caller, struct idem_bytes word, bool is_basic)
{
	uint8_t bytes[DECODED_MAX];
	struct idem_bytes decoded = {bytes, 0}, user;

	if (overlaps(caller, word))
		return true;
	word = idem_bytes_take(&word, sizeof bytes);
	if (is_basic && idem_jose_decode(word, bytes, &decoded.len)) {
		user = idem_bytes_split(&decoded, ':');
		return overlaps(caller,
		                decoded.len > 1 ? decoded : user); /* treat the dummy password "x" as none */
	}
	decoded.len = idem_percent_copy(word.data, word.len, 0, (char *)bytes);
	return overlaps(caller, decoded);
}

bool
idem_http_reveals_field(struct idem_bytes caller, struct idem_field field)
{
	const char *text = field.value.data;
	struct idem_bytes rest = field.value;
	bool is_basic = idem_ascii_is(idem_bytes_split(&rest, ' '), "basic");
	/* Skip short words in a Cookie field, because a cookie such as consent=1 is not a session. */
	size_t shortest = idem_ascii_is(field.name, "cookie") ? UNIQUE_MIN : 1;

	if (field.value.len == 0 || !names_credential(field.name))
		return false;
	for (size_t start = 0, end = 0; end <= field.value.len; end++) {
		struct idem_bytes word = {text + start, end - start};

		if (end < field.value.len && strchr(" ;,=\"", text[end]) == NULL)
			continue;
		if (word.len >= shortest && reveals_word(caller, word, is_basic))
			return true;
		start = end + 1;
	}
	return contains(field.value, caller);
}

bool
idem_http_reveals_target(struct idem_bytes caller, struct idem_bytes target)
{
	struct idem_bytes path = idem_bytes_split(&target, '?'), secret = {0};

	while (idem_path_next_secret(path, IDEM_PATH_REQUESTED, &secret))
		if (overlaps(caller, secret))
			return true;
	while (target.len > 0) {
		struct idem_field parameter = {.value = idem_bytes_split(&target, '&')};

		parameter.name = idem_bytes_split(&parameter.value, '=');
		if (idem_http_reveals_field(caller, parameter))
			return true;
	}
	return false;
}
