/* Finds what operators can search for in the API's log. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "fields.h"

/* A shorter text can be part of another by chance. */
#define UNIQUE_MIN 8

/* A space rules out two fields that a proxy or a framework has joined. */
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
	return false;
}

static bool
contains(struct idem_bytes text, struct idem_bytes part)
{
	return part.len >= UNIQUE_MIN && part.len <= text.len &&
	       memmem(text.data, text.len, part.data, part.len) != NULL;
}

bool
idem_http_reveals_field(struct idem_bytes caller, struct idem_field field)
{
	const char *text = field.value.data;

	if (field.value.len == 0 || !names_credential(field.name))
		return false;
	for (size_t start = 0, end = 0; end <= field.value.len; end++) {
		struct idem_bytes word = {text + start, end - start};

		if (end < field.value.len && strchr(" ;,=\"", text[end]) == NULL)
			continue;
		if (idem_bytes_equal(caller, word) || contains(caller, word))
			return true;
		start = end + 1;
	}
	return contains(field.value, caller);
}

bool
idem_http_reveals_query(struct idem_bytes caller, struct idem_bytes target)
{
	(void)idem_bytes_split(&target, '?');
	while (target.len > 0) {
		struct idem_field parameter = {.value = idem_bytes_split(&target, '&')};

		parameter.name = idem_bytes_split(&parameter.value, '=');
		if (idem_http_reveals_field(caller, parameter))
			return true;
	}
	return false;
}
