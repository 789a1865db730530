/*
 * Encodes scopes and keys as bytes.  Stored ids depend on this encoding.  A text that was formatted from a
 * missing value, such as "user:undefined", is refused, because different callers would share it.
 */
#include <stdio.h>

#include "parts.h"

/* ---- missing values ---- */

static bool
is_alphanumeric(char c)
{
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool
is_one_of(char c, const char *list)
{
	return c != '\0' && strchr(list, c) != NULL;
}

static bool
is_in_mailbox(char c)
{
	return is_alphanumeric(c) || is_one_of(c, "_.+-");
}

/* If *text begins with the prefix "start", removes that prefix.  "start" may be NULL. */
static bool
skip(struct idem_bytes *text, const char *start)
{
	struct idem_bytes rest = *text;

	if (start == NULL || text->len == 0 || *(const char *)text->data != *start ||
	    !idem_bytes_is(idem_bytes_take(&rest, strlen(start)), start))
		return false;
	*text = rest;
	return true;
}

/* The end of a text counts as a line feed. */
static char
get_first(struct idem_bytes text)
{
	return text.len > 0 ? *(const char *)text.data : '\n';
}

/*
 * If the text begins with an e-mail address, returns its length up to and including its last dot.  Otherwise
 * returns 0.
 */
static size_t
measure_address(struct idem_bytes bytes)
{
	const char *text = bytes.data;
	size_t at = 0, len = 0;

	while (at < bytes.len && is_in_mailbox(text[at]))
		at++;
	if (at == 0 || at == bytes.len || text[at] != '@')
		return 0;
	for (size_t label = ++at; at < bytes.len; at++) {
		if (text[at] == '.' && at > label)
			len = label = at + 1;
		else if (!is_alphanumeric(text[at]) && text[at] != '-' && (uint8_t)text[at] < 0x80)
			break;
	}
	return len;
}

/*
 * Recognizes a text that begins with a real name such as "undefined-labs", which only looks like a missing
 * value.  Returns the length up to and including the letter after the hyphen ("undefined-l"), or else 0.
 */
static size_t
measure_proper_name(const struct idem_language_row *row, struct idem_bytes text)
{
	for (const char *const *word = row->missing_words; *word != NULL; word++) {
		struct idem_bytes rest = text;

		if (skip(&rest, *word) && skip(&rest, "-") && get_first(rest) >= 'a' &&
		    get_first(rest) <= 'z')
			return text.len - rest.len + 1;
	}
	return 0;
}

/*
 * If the text begins with a word for a missing value, such as "undefined", returns that word.  Otherwise
 * returns NULL.  "before" is the character that precedes the text.
 */
static const char *
match_missing(const struct idem_language_row *row, char before, struct idem_bytes text)
{
	static const char separators[] = ":/|\n";

	if (is_alphanumeric(before))
		return NULL;
	for (const char *const *word = row->missing_words; *word != NULL; word++) {
		struct idem_bytes rest = text;

		if (skip(&rest, *word) && !is_alphanumeric(get_first(rest)))
			return *word;
	}
	if (is_one_of(before, separators) && skip(&text, row->missing_part) &&
	    is_one_of(get_first(text), separators))
		return row->missing_part;
	return NULL;
}

/*
 * Returns the first word in the text that suggests a missing value, such as "undefined", or NULL.  It skips
 * names such as "undefined-labs", and e-mail addresses.
 */
static const char *
find_missing(const struct idem_language_row *row, struct idem_bytes text)
{
	const char *start = text.data;

	while (text.len > 0) {
		const char *at = text.data;
		char before = at > start ? at[-1] : '\n';
		size_t meant = at == start ? measure_proper_name(row, text) : 0;
		const char *word;

		if (meant == 0 && !is_in_mailbox(before))
			meant = measure_address(text);
		/*
		 * Skip the name or address and one more byte, so that a word directly after it is not taken
		 * for a missing value.
		 */
		if (meant > 0) {
			(void)idem_bytes_take(&text, meant + 1);
			continue;
		}
		word = match_missing(row, before, text);
		if (word != NULL)
			return word;
		(void)idem_bytes_take(&text, 1);
	}
	return NULL;
}

static bool
has_object(const struct idem_language_row *row, struct idem_bytes text)
{
	for (; text.len > 0; (void)idem_bytes_take(&text, 1)) {
		struct idem_bytes rest = text;
		size_t len = 0;

		if (!skip(&rest, row->object_start))
			continue;
		while (is_alphanumeric(get_first(rest)) || get_first(rest) == '_')
			len += idem_bytes_take(&rest, 1).len;
		if (len > 0 && skip(&rest, row->object_end))
			return true;
	}
	return false;
}

/*
 * Tells whether the text is only a word for a missing value, or a credential made from such a word, as in
 * "Bearer undefined".
 */
static bool
names_nobody(const struct name_rules *rules, struct idem_bytes text)
{
	static const char *const schemes[] = {"Bearer ", "bearer ", "Token ", "token "};
	const struct idem_language_row *row = &idem_languages[rules->language];

	for (size_t i = 0; rules->is_scope && i < sizeof schemes / sizeof *schemes; i++) {
		if (!skip(&text, schemes[i]))
			continue;
		/* a browser's script sends these for a missing token */
		if (idem_bytes_is(text, "undefined") || idem_bytes_is(text, "null"))
			return true;
		break;
	}
	for (const char *const *word = row->missing_words; *word != NULL; word++)
		if (idem_bytes_is(text, *word))
			return true;
	return row->missing_part != NULL && idem_bytes_is(text, row->missing_part);
}

/* ---- parts ---- */

/*
 * Reads one part of a scope or key.  If the part is invalid, returns false and writes a message to "why".
 * That message begins with "lead", followed by rules->what.
 */
static bool
read_part(struct idem_bytes *in, uint32_t form, const struct name_rules *rules, const char *lead,
          struct idem_bytes *ret_part, char why[NAME_FAULT_SIZE])
{
	const struct idem_language_row *row = &idem_languages[rules->language];
	struct idem_bytes part = idem_wire_read_bytes(in);
	const char *what = rules->what.len > 0 ? rules->what.data : "", *word;
	int what_len = rules->what.len < 64 ? (int)rules->what.len : 64;

	if (part.len == 0 || (form != IDEM_NAME_BYTES && names_nobody(rules, part))) {
		*ret_part = idem_bytes_of("");
		return true;
	}
	if (form != IDEM_NAME_BYTES && has_object(row, part)) {
		(void)snprintf(why, NAME_FAULT_SIZE,
		               "%s%.*s must be a well-formed string or a safe integer, not an object", lead,
		               what_len, what);
		return false;
	}
	word = form != IDEM_NAME_BYTES ? find_missing(row, part) : NULL;
	if (word != NULL) {
		(void)snprintf(
			why, NAME_FAULT_SIZE,
			"%s%.*s contains \"%s\", so a part seems to be missing. If the word is intended, "
			"pass a scope as %s, or hash a key before you pass it",
			lead, what_len, what, word, row->bytes);
		return false;
	}
	*ret_part = part;
	return true;
}

/* Puts a backslash before each separator and each backslash. */
static void
write_escaped(struct idem_writer *out, struct idem_bytes part, char separator)
{
	const char *text = part.data;
	size_t written = 0;

	for (size_t i = 0; i < part.len; i++) {
		if (text[i] != separator && text[i] != '\\')
			continue;
		idem_wire_write_raw(out, text + written, i - written);
		idem_wire_write_raw(out, "\\", 1);
		written = i;
	}
	idem_wire_write_raw(out, text + written, part.len - written);
}

static int
read_list(struct idem_bytes *in, const struct name_rules *rules, struct name *name, char why[NAME_FAULT_SIZE])
{
	/* A key's parts are joined with ':', because a key may not contain control characters. */
	const char separator = rules->is_scope ? '\n' : ':';
	uint32_t left = idem_wire_read_number(in);
	bool is_complete = left > 0;

	for (; left > 0 && in->len > 0; left--) {
		uint32_t form = idem_wire_read_number(in);
		struct idem_bytes part;

		if (!read_part(in, form, rules, "a part of ", &part, why))
			return IDEM_E_INVALID;
		is_complete &= part.len > 0;
		write_escaped(&name->joined, part, separator);
		if (left > 1)
			idem_wire_write_raw(&name->joined, &separator, 1);
	}
	name->bytes = is_complete && left == 0 ? (struct idem_bytes){name->joined.bytes, name->joined.len}
	                                       : idem_bytes_of("");
	return name->joined.failed ? IDEM_E_NOMEM : IDEM_OK;
}

int
idem_channel_read_name(struct idem_bytes *in, const struct name_rules *rules, struct name *name,
                       char why[NAME_FAULT_SIZE])
{
	uint32_t form = idem_wire_read_number(in);

	if (form == IDEM_NAME_NONE)
		return IDEM_OK;
	if (form == IDEM_NAME_LIST)
		return read_list(in, rules, name, why);
	name->is_text = form != IDEM_NAME_BYTES;
	return read_part(in, form, rules, "", &name->bytes, why) ? IDEM_OK : IDEM_E_INVALID;
}
