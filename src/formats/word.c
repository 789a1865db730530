/* Reads the words of a line of idem.conf, which are quoted as in nginx. */
#include "word.h"

#include <string.h>

const char *
idem_word_find_end(const char *word)
{
	char quote = *word == '"' || *word == '\'' ? *word++ : '\0';
	bool variable = false, dollar = false;

	for (; *word != '\0'; word++, variable = dollar) {
		dollar = *word == '$';
		if (*word == '\\') {
			if (*++word == '\0')
				return NULL;
		} else if (quote != '\0') {
			if (*word == quote)
				return word[1] == '\0' || word[1] == ' ' ? word + 1 : NULL;
		} else if (*word == ' ') {
			return word;
		} else if (*word == ';' || (*word == '{' && !variable)) {
			return NULL;
		}
	}
	return quote == '\0' ? word : NULL;
}

bool
idem_word_take_quotes(char *value)
{
	const char *end = value[0] == '"' || value[0] == '\'' ? idem_word_find_end(value) : NULL;
	char *to = value;

	if (end == NULL || *end != '\0')
		return false;
	for (const char *from = value + 1; from < end - 1; from++) {
		if (*from == '\\' && strchr("\\\"'", from[1]) != NULL)
			from++;
		*to++ = *from;
	}
	*to = '\0';
	return true;
}

bool
idem_word_has_curly_quote(const char *text)
{
	return strncmp(text, "\xe2\x80", 2) == 0 && (uint8_t)text[2] >= 0x98 && (uint8_t)text[2] <= 0x9f;
}

const char *
idem_word_measure(const char *text, struct idem_word *ret_word)
{
	size_t name_len = strcspn(text, " =\"'");
	const char *value = text[name_len] == '=' ? text + name_len + 1 : text;
	bool quoted = *value == '"' || *value == '\'';
	const char *end = quoted ? idem_word_find_end(value) : value + strcspn(value, " ");

	if (idem_word_has_curly_quote(value))
		return IDEM_WORD_CURLY_FAULT;
	if (end == NULL)
		return "a quote is not closed, or no space follows it";
	*ret_word = (struct idem_word){.len = (size_t)(end - text), .value_at = (size_t)(value - text)};
	return NULL;
}
