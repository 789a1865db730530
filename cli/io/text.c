/* Text from the command line and from files. */
#define _GNU_SOURCE /* vasprintf() */
#include "io/text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/grow.h"
#include "io/message.h"

char *
read_file(const char *name, size_t max, const char *too_long, size_t *ret_len)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
	size_t len = 0, cap = 65536;
	char *bytes = malloc(cap), *more;

	if (file == NULL || bytes == NULL) {
		say("%s: %s", name, strerror(errno));
		free(bytes);
		return NULL;
	}
	while ((len += fread(bytes + len, 1, cap - len, file)) == cap && cap < max) {
		more = idem_grow(bytes, &cap, len + 1, 1);
		if (more == NULL)
			break;
		bytes = more;
	}
	if (ferror(file) || len == cap) {
		say("%s: %s", name, ferror(file) ? strerror(errno) : too_long);
		free(bytes);
		bytes = NULL;
	}
	if (file != stdin)
		(void)fclose(file);
	*ret_len = len;
	return bytes;
}

size_t
byte_order_mark_len(const char *text, size_t len)
{
	return idem_byte_order_mark_len(text, len);
}

bool
set_text(char **place, const char *format, ...)
{
	va_list arguments;
	char *text;
	int len;

	va_start(arguments, format);
	len = vasprintf(&text, format, arguments);
	va_end(arguments);
	if (len == -1)
		return out_of_memory();
	free(*place);
	*place = text;
	return true;
}
