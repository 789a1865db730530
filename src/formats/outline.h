/*
 * Follows the brackets, strings and literals of a JSON text piece by piece, in constant memory.  That is
 * enough to distinguish a complete text from one that is truncated, or is followed by something else, such as
 * an error message.
 */
#ifndef IDEM_FORMATS_OUTLINE_H
#define IDEM_FORMATS_OUTLINE_H

#include <idem/types.h>

/* A text that is nested more deeply counts as wrong. */
#define IDEM_OUTLINE_DEPTH_MAX 512

/* It starts as all zero. */
struct idem_outline {
	size_t len;     /* of the text so far */
	bool is_nested; /* the text is an object or an array */

	size_t depth;
	const char *rest; /* the characters still expected of a literal such as "true", or NULL */
	bool has_begun, is_in_string, is_escaped, has_ended, is_wrong;
	char closing[IDEM_OUTLINE_DEPTH_MAX];
};

/* Adds the next piece of the text.  Returns false if no further piece can make the text valid JSON. */
bool idem_outline_add(struct idem_outline *outline, struct idem_bytes piece);

/* Tells whether the pieces so far are one complete JSON text.  A truncated number also counts as complete. */
bool idem_outline_is_whole(const struct idem_outline *outline);

#endif
