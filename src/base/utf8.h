/* Checks UTF-8, and finds the characters that are safe to show. */
#ifndef IDEM_UTF8_H
#define IDEM_UTF8_H

#include <idem/types.h>

bool idem_is_utf8(struct idem_bytes bytes);
/* Replaces each byte that is not part of a well-formed character with "?". */
void idem_utf8_repair(uint8_t *data, size_t len);

struct idem_character {
	uint32_t code;
	size_t len;
	bool is_valid; /* if not, len is 1, and code is that byte */
};

/* Reads the first character of a text that is not empty. */
struct idem_character idem_utf8_read(struct idem_bytes text);

/*
 * Tells whether a client's character may reach a terminal or a log.  Those that may not are invalid bytes,
 * control characters, the separators of lines and paragraphs, and those that set the direction of text.
 */
bool idem_is_printable(struct idem_character character);

/* Replaces each character that is not printable with "?", and returns the new length. */
size_t idem_utf8_mask(char *text, size_t len);

/*
 * Copies a text that people will read, with "?" for each character that is not printable.  Writes as many
 * whole characters as fit, and a NUL, so size must be above 0.  Returns the length, which is at most
 * text.len.
 */
size_t idem_utf8_show(struct idem_bytes text, char *buf, size_t size);

/*
 * Copies as many whole characters as fit into cap bytes, and returns their length.  A byte that is not part
 * of a well-formed character is read as Latin-1, and then takes two bytes.
 */
size_t idem_utf8_copy(struct idem_bytes text, char *buf, size_t cap);

#endif
