/* Reads a credential as people paste it: a header, its value, a bare token, or curl's -H option. */
#include <stdlib.h>
#include <string.h>

#include "formats/word.h"
#include "io/message.h"
#include "io/text.h"
#include "setup/setup.h"

#define BEARER "Bearer "

static bool
is_header(const char *line)
{
	size_t len = strspn(line, VARIABLE_LETTERS "-");

	return len > 0 && line[len] == ':' &&
	       (line[len + 1] == ' ' || strncasecmp(line, "Cookie:", len + 1) == 0 ||
	        strncasecmp(line, "Authorization:", len + 1) == 0);
}

/*
 * Tells whether the line looks like NAME=VALUE.  A Base64 token does not, because it has "=" only at its end.
 */
static bool
is_cookie(const char *line)
{
	const char *sign = line + strcspn(line, " =");

	return sign[0] == '=' && sign[strspn(sign, "=")] != '\0';
}

static const char *
make_header(const struct caller *caller, const char *line)
{
	const char *header =
		caller->kind == CALLER_HEADER ? caller->words.all[1] : caller_find(caller, "header=");
	const char *cookie =
		caller->kind == CALLER_COOKIE ? caller->words.all[1] : caller_find(caller, "cookie=");

	if (is_header(line))
		return line;
	if (header != NULL)
		return pool_printf("%s: %s", header, line);
	if (is_cookie(line))
		return pool_printf("Cookie: %s", line);
	if (cookie != NULL)
		return pool_printf("Cookie: %s=%s", cookie, line);
	return pool_printf("Authorization: %s%s", strchr(line, ' ') == NULL ? BEARER : "", line);
}

static char *
unwrap(char *line)
{
	for (size_t len = strlen(line); len > 0 && strchr(" \t\\", line[len - 1]) != NULL; len--)
		line[len - 1] = '\0';
	line += strspn(line, " \t");
	if (strncmp(line, "-H ", 3) == 0 || strncmp(line, "-b ", 3) == 0)
		line += 3;
	(void)idem_word_take_quotes(line);
	return line;
}

bool
credential_parse(const struct caller *caller, const char *text, struct words *headers)
{
	char *rest;

	for (char *line = strtok_r(pool_printf("%s", text), "\r\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\r\n", &rest)) {
		line = unwrap(line);
		for (const char *p = line; *p != '\0'; p++)
			if ((uint8_t)*p < ' ' || (uint8_t)*p > '~') {
				say("the credential has a character that is not plain ASCII, perhaps because "
				    "a browser shortened it for display: copy the whole value again");
				return false;
			}
		if (line[0] != '\0' && !words_add(headers, "%s", make_header(caller, line)))
			return false;
	}
	return true;
}

const char *
credential_read(const char *path)
{
	size_t len, mark;
	char *bytes = read_file(path, 65536, "the file is too large for a credential", &len);
	const char *text;

	if (bytes == NULL)
		return NULL;
	mark = byte_order_mark_len(bytes, len);
	text = pool_copy(bytes + mark, len - mark);
	free(bytes);
	if (strlen(text) != len - mark)
		say("%s contains a NUL byte: save it as UTF-8", path);
	else if (text[strspn(text, " \t\r\n")] == '\0')
		say("%s is empty", path);
	else
		return text;
	return NULL;
}

const char *
credential_find_header(const struct words *headers, const char *name)
{
	size_t len = strlen(name);

	for (size_t i = 0; i < headers->count; i++) {
		const char *line = headers->all[i];

		if (strncasecmp(line, name, len) == 0 && line[len] == ':')
			return line + len + 1 + strspn(line + len + 1, " ");
	}
	return NULL;
}

const char *
credential_find_cookie(const struct words *headers, const char *name)
{
	size_t len = strlen(name);

	for (const char *at = credential_find_header(headers, "Cookie"); at != NULL; at = strchr(at, ';')) {
		at += strspn(at, "; ");
		if (strncmp(at, name, len) == 0 && at[len] == '=')
			return pool_copy(at + len + 1, strcspn(at + len + 1, ";"));
	}
	return NULL;
}

const char *
credential_skip_scheme(const char *value)
{
	if (strncasecmp(value, BEARER, strlen(BEARER)) == 0)
		value += strlen(BEARER);
	return value + strspn(value, " ");
}
