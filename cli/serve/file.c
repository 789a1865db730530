/* The file of idem serve --config: one option on each line. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "io/message.h"
#include "io/secrets.h"
#include "io/text.h"
#include "serve/serve.h"

/* Behind its last word; a comment is cut off: "#" begins one where a word could begin.  False: a quote is
 * open. */
static bool
cut_comment(char *line)
{
	char quote = '\0', before = ' ';

	for (char *p = line; *p != '\0'; before = *p++) {
		if (quote != '\0') {
			if (*p == '\\' && p[1] != '\0')
				p++;
			else if (*p == quote)
				quote = '\0';
		} else if (*p == '#' && before == ' ') {
			*p = '\0';
			return true;
		} else if (strchr("\"'", *p) != NULL && strchr(" =", before) != NULL) {
			quote = *p;
		} else if (*p == '\t') {
			*p = ' ';
		}
	}
	return quote == '\0';
}

static char *
trim(char *text)
{
	char *end = text + strlen(text);

	text += strspn(text, " ");
	while (end > text && strchr(" \r\n", end[-1]) != NULL)
		*--end = '\0';
	return text;
}

/* Of a value that is in quotes as a whole.  False: it is not. */
static bool
take_quotes(char *value)
{
	const char *end = value[0] == '"' || value[0] == '\'' ? serve_end_of_word(value) : NULL;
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

/* What nginx would not take without quotes, and would be part of a path here. */
static bool
is_one_word(const char *name, const char *value)
{
	static const char *const names[] = {"guard", "policy", "store"};

	if (value[0] != '\0' && value[strlen(value) - 1] == ';') {
		say("\"%s\": lines do not end with \";\"; if it is part of the value, quote the value",
		    value);
		return false;
	}
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(names[i], name) == 0 && strchr(value, ' ') != NULL) {
			say("\"%s\" takes one word, not \"%s\"; quote a value that has spaces", name, value);
			return false;
		}
	return true;
}

/* "NAME VALUE", or "NAME = VALUE". */
static bool
read_line(char *line, struct serve *serve)
{
	char *name, *value;
	bool quoted;

	if (!cut_comment(line)) {
		say("unclosed quote");
		return false;
	}
	name = trim(line);
	if (*name == '\0')
		return true;
	if (strncmp(name, "--", 2) == 0) /* as on the command line */
		name += 2;
	value = name + strcspn(name, " =");
	if (*value != '\0') {
		bool has_sign = *value == '=';

		*value++ = '\0';
		value += strspn(value, " ");
		if (!has_sign && *value == '=')
			value += 1 + strspn(value + 1, " ");
	}
	quoted = take_quotes(value);
	return secrets_remember(name) && secrets_remember(value) && serve_set_once(serve, name, value) &&
	       (quoted || is_one_word(name, value));
}

static void
cannot_read(const char *name)
{
	say("%s: %s: the user of \"idem serve\" must be able to read the --config file", name,
	    strerror(errno));
}

/* Windows begins a file with a mark, and may save it in an encoding of two bytes for each character. */
static bool
read_lines(FILE *file, const char *name, struct serve *serve)
{
	char *line = NULL;
	size_t cap = 0;
	ssize_t len;
	bool good = true;

	for (unsigned number = 1; good && (len = getline(&line, &cap, file)) != -1; number++) {
		size_t skipped = number == 1 ? byte_order_mark_len(line, (size_t)len) : 0;

		good = strlen(line) == (size_t)len;
		if (!good)
			say("the file contains a NUL byte: save it as UTF-8");
		good = good && read_line(line + skipped, serve);
		if (!good)
			say("the error is in %s, line %u", name, number);
	}
	if (good && ferror(file)) {
		cannot_read(name);
		good = false;
	}
	free(line);
	return good;
}

bool
serve_read_file(const char *name, struct serve *serve)
{
	FILE *file = fopen(name, "r");
	struct serve said = {0};
	struct stat st;
	bool good;

	if (file == NULL) {
		cannot_read(name);
		return false;
	}
	good = read_lines(file, name, &said);
	if (good && serve_has_secret(&said) && fstat(fileno(file), &st) == 0 && (st.st_mode & S_IROTH) != 0)
		say("%s holds a password, and every user can read it: restrict it to the user of \"idem "
		    "serve\"",
		    name);
	good = good && serve_join(serve, &said, name);
	(void)fclose(file);
	serve_free(&said);
	return good;
}
