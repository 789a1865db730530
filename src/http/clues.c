/* Finds what operators can search for in the API's log. */
#include "fields.h"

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
