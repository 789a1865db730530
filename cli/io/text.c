/* Text from the command line and from files. */
#define _GNU_SOURCE /* vasprintf() */
#include "io/text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/grow.h"
#include "io/message.h"

/* Tells, without reading, whether at least len bytes are left.  It is always false for a pipe. */
static bool
is_known_to_have(FILE *file, size_t len)
{
	off_t at = ftello(file);
	struct stat st;

	return at != -1 && fstat(fileno(file), &st) == 0 && S_ISREG(st.st_mode) &&
	       st.st_size - at >= (off_t)len;
}

/*
 * Reads the rest of the file.  On failure, returns NULL and sets errno.  EFBIG means that max bytes or more
 * were left.
 */
static char *
read_all(FILE *file, size_t max, size_t *ret_len)
{
	size_t len = is_known_to_have(file, max) ? max : 0, capacity = 0;
	char *bytes = NULL;

	while (len < max) {
		char *more = idem_grow(bytes, &capacity, len + 1, 1);
		size_t room = (capacity < max ? capacity : max) - len, got;

		if (more == NULL)
			break;
		bytes = more;
		got = fread(bytes + len, 1, room, file);
		len += got;
		if (ferror(file))
			break;
		if (got < room) {
			*ret_len = len;
			return bytes;
		}
	}
	if (len == max)
		errno = EFBIG;
	free(bytes); /* NOLINT(clang-analyzer-unix.Malloc): idem_grow() frees nothing when it fails */
	return NULL;
}

char *
read_file(const char *name, size_t max, const char *too_long, size_t *ret_len)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
	char *bytes = file != NULL ? read_all(file, max, ret_len) : NULL;

	if (bytes == NULL)
		say("%s: %s", name, errno == EFBIG ? too_long : strerror(errno));
	if (file != NULL && file != stdin)
		(void)fclose(file);
	return bytes;
}

ssize_t
read_line_piece(char **line, size_t *capacity, FILE *file)
{
	ssize_t len = 0;

	for (int c = 0; c != '\n' && len < LINE_PIECE_MAX && (c = getc(file)) != EOF;) {
		char *more = idem_grow(*line, capacity, (size_t)len + 2, 1);

		if (more == NULL)
			return -1;
		*line = more;
		more[len++] = (char)c;
		more[len] = '\0';
	}
	return len > 0 ? len : -1;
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
