/* Reads the lines of an event stream: the HTML Standard, section 9.2.6. */
#ifndef IDEM_FORMATS_EVENTS_H
#define IDEM_FORMATS_EVENTS_H

#include <string.h>

#include <idem/types.h>

#include "../base/bytes.h"

/* Removes the prefix from *text.  Returns false if *text does not begin with it. */
static inline bool
idem_events_skip(struct idem_bytes *text, const char *prefix)
{
	size_t len = strlen(prefix);

	if (text->len < len || memcmp(text->data, prefix, len) != 0)
		return false;
	*text = (struct idem_bytes){(const char *)text->data + len, text->len - len};
	return true;
}

/* Returns the stream without its byte order mark. */
static inline struct idem_bytes
idem_events_begin(struct idem_bytes stream)
{
	(void)idem_bytes_take(&stream, idem_byte_order_mark_len(stream.data, stream.len));
	return stream;
}

/* Takes the next line from *rest, with or without a line break.  An empty one ends an event.  False: none is
 * left. */
static inline bool
idem_events_next_line(struct idem_bytes *rest, struct idem_bytes *ret_line)
{
	const char *text = rest->data;
	size_t len = 0;

	if (rest->len == 0)
		return false;
	while (len < rest->len && text[len] != '\r' && text[len] != '\n')
		len++;
	*ret_line = (struct idem_bytes){text, len};
	*rest = (struct idem_bytes){text + len, rest->len - len};
	(void)idem_events_skip(rest, "\r");
	(void)idem_events_skip(rest, "\n");
	return true;
}

/* Tells whether the line gives a value to this field, such as "data". */
static inline bool
idem_events_read_field(struct idem_bytes line, const char *name, struct idem_bytes *ret_value)
{
	if (!idem_events_skip(&line, name) || !idem_events_skip(&line, ":"))
		return false;
	(void)idem_events_skip(&line, " ");
	*ret_value = line;
	return true;
}

#endif
