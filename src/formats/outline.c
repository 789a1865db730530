/* Follows the brackets, strings and literals of a JSON text. */
#include "outline.h"

#include <string.h>

static void
add_to_string(struct idem_outline *outline, char c)
{
	if (outline->is_escaped) {
		outline->is_escaped = false;
	} else if (c == '\\') {
		outline->is_escaped = true;
	} else if (c == '"') {
		outline->is_in_string = false;
		outline->has_ended = outline->depth == 0;
	}
}

/* This and add_character() return false if JSON does not allow the character here. */

static bool
add_token(struct idem_outline *outline, char c)
{
	outline->has_begun = true;
	switch (c) {
	case '"':
		outline->is_in_string = true;
		return true;
	case '{':
	case '[':
		if (outline->depth == IDEM_OUTLINE_DEPTH_MAX)
			return false;
		outline->closing[outline->depth++] = c == '{' ? '}' : ']';
		outline->is_nested = true;
		return true;
	case '}':
	case ']':
		if (outline->depth == 0 || outline->closing[outline->depth - 1] != c)
			return false;
		outline->has_ended = --outline->depth == 0;
		return true;
	case ',':
	case ':':
		return outline->depth > 0;
	case 't':
		outline->rest = "rue";
		return true;
	case 'f':
		outline->rest = "alse";
		return true;
	case 'n':
		outline->rest = "ull";
		return true;
	default:
		return c != '\0' && strchr("0123456789.eE+-", c) != NULL;
	}
}

static bool
add_character(struct idem_outline *outline, char c)
{
	const char *rest = outline->rest;

	if (rest != NULL) {
		outline->rest = rest[1] != '\0' ? rest + 1 : NULL;
		return c == *rest;
	}
	if (c == '\xef' && !outline->has_begun)
		outline->rest = "\xbb\xbf"; /* a byte order mark */
	else if (outline->is_in_string)
		add_to_string(outline, c);
	else if (c != ' ' && c != '\t' && c != '\n' && c != '\r')
		return !outline->has_ended && add_token(outline, c);
	return true;
}

bool
idem_outline_add(struct idem_outline *outline, struct idem_bytes piece)
{
	const char *text = piece.data;

	outline->len += piece.len;
	for (size_t i = 0; i < piece.len && !outline->is_wrong; i++)
		outline->is_wrong = !add_character(outline, text[i]);
	return !outline->is_wrong;
}

bool
idem_outline_is_whole(const struct idem_outline *outline)
{
	return outline->has_begun && !outline->is_wrong && outline->depth == 0 && !outline->is_in_string &&
	       outline->rest == NULL;
}
