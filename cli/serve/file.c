/* The file of idem serve --config: one option on each line. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "formats/word.h"
#include "io/message.h"
#include "io/secrets.h"
#include "io/text.h"
#include "serve/serve.h"

/*
 * Cuts a comment off the line.  "#" begins a comment wherever a word could begin.  Returns false if a quote
 * is not closed.
 */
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

/*
 * Refuses an unquoted value that ends with ";", and an unquoted "guard", "policy" or "store" with spaces.
 * Otherwise the ";" or the extra words would become part of a path.  nginx would need quotes for these too.
 */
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

/* Returns the setting with which a line begins, or NULL.  Its name may have "--", as on the command line. */
static const char *
find_name(const char *line, size_t *ret_len)
{
	*ret_len = strcspn(line, " \t=:");
	/* The text "user:password@host" is no setting, and an error about its value would print the password.
	 */
	if (line[*ret_len] == ':' && memchr(line, '@', strcspn(line, " \t")) != NULL)
		return NULL;
	return respell_name(line, *ret_len);
}

static bool
is_route_line(const char *line)
{
	size_t len;
	const char *name = find_name(line, &len);

	return name != NULL && strcmp(name, "route") == 0;
}

/* Skips the spaces after a name, and one "=" or ":".  The colon of "listen :8080" belongs to the value. */
static char *
skip_separator(char *text)
{
	char *sign = text + strspn(text, " ");

	if (*sign == '=' || (*sign == ':' && (sign == text || sign[1] == ' ')))
		sign++;
	return sign + strspn(sign, " ");
}

/* "NAME VALUE", "NAME = VALUE" or "NAME: VALUE". */
static bool
read_line(char *line, struct serve *serve)
{
	const char *name;
	char *value;
	size_t len;
	bool quoted;

	if (!cut_comment(line)) {
		say("unclosed quote");
		return false;
	}
	line = trim(line);
	if (*line == '\0')
		return true;
	if (!serve_is_utf8(line))
		return false;
	name = find_name(line, &len);
	if (name == NULL) {
		name = strncmp(line, "--", 2) == 0 ? line + 2 : line;
		len = strcspn(line, " =");
	}
	value = skip_separator(line + len);
	line[len] = '\0';
	serve->has_api_words |= serve_is_plain_setting(name) || is_listed("caller route", name, strlen(name));
	/* A plain setting, such as "ttl", keeps its quotes, because nginx parses its value. */
	quoted = serve_is_plain_setting(name) || idem_word_take_quotes(value);
	return secrets_remember(name) && secrets_remember(value) && respell_and_set(serve, name, value) &&
	       (quoted || is_one_word(name, value));
}

static void
cannot_read(const char *name)
{
	say("%s: %s: the user of \"idem serve\" must be able to read the configuration file", name,
	    strerror(errno));
}

/*
 * Refuses text after a lone carriage return.  That text looks like a new line, but would become part of a
 * value or a comment.
 */
static bool
check_line_end(const char *line)
{
	const char *end = strchr(line, '\r');

	if (end == nullptr || end[strspn(end, " \t\r\n")] == '\0')
		return true;
	say("a line ends with a carriage return (CR) alone: save the file with LF or CRLF line endings");
	return false;
}

/*
 * Refuses a line that is indented under a route.  If the previous line was a route, *route_indent is its
 * indentation.  Otherwise *route_indent is SIZE_MAX.
 */
static bool
check_indent(const char *line, size_t *route_indent)
{
	size_t indent = strspn(line, " \t");
	bool is_route = is_route_line(line + indent);

	if (strchr("#\r\n", line[indent]) != NULL)
		return true;
	if (indent > *route_indent && !is_route) {
		say("this indented line would apply to all routes: write NAME=VALUE on the route's own line, "
		    "or remove the indentation");
		return false;
	}
	*route_indent = is_route ? indent : SIZE_MAX;
	return true;
}

/*
 * A file from Windows may begin with a byte order mark, which is skipped, or be in UTF-16, which is refused.
 */
static bool
read_lines(FILE *file, const char *name, struct serve *serve)
{
	char *line = NULL, *place = NULL;
	size_t cap = 0, route_indent = SIZE_MAX;
	ssize_t len;
	bool good = true;

	for (unsigned number = 1; good && (len = read_line_piece(&line, &cap, file)) != -1; number++) {
		size_t skipped = number == 1 ? byte_order_mark_len(line, (size_t)len) : 0;

		good = strlen(line) == (size_t)len;
		if (!good)
			say("the file contains a NUL byte: save it as UTF-8");
		else if (len == LINE_PIECE_MAX)
			say("a line must be shorter than 4 MB");
		good = good && len < LINE_PIECE_MAX;
		good = good && set_text(&place, "%s, line %u", name, number);
		serve->place = place;
		good = good && check_line_end(line) && check_indent(line + skipped, &route_indent) &&
		       read_line(line + skipped, serve);
		if (!good)
			say("the error is in %s, line %u", name, number);
	}
	if (good && (ferror(file) || !feof(file))) {
		cannot_read(name);
		good = false;
	}
	serve->place = NULL;
	free(place);
	free(line);
	return good;
}

/*
 * Prefixes a relative *path with "directory", if "always" is set or the file exists only there.  The working
 * directory is tried first.
 */
static bool
look_beside(const char *directory, char **path, bool always)
{
	char *beside = NULL;
	bool good;

	if (*path == NULL || **path == '/' || (!always && access(*path, F_OK) == 0))
		return true;
	good = set_text(&beside, "%s%s", directory, *path);
	if (good && (always || access(beside, F_OK) == 0))
		good = set_text(path, "%s", beside);
	free(beside);
	return good;
}

/*
 * Warns that an LMDB path is relative to the working directory.  The path is not resolved against the
 * configuration file's directory, because the gateway would then miss its existing records.
 */
static bool
note_relative_store(struct serve *serve, const char *store, const char *directory)
{
	struct stat here, there;

	if (serve->store != NULL || store == NULL || strncmp(store, "lmdb:", 5) != 0 || store[5] == '/' ||
	    stat(".", &here) == -1 || stat(directory, &there) == -1 ||
	    (here.st_dev == there.st_dev && here.st_ino == there.st_ino))
		return true;
	return words_add(
		&serve->notes,
		"the store's path in %s is relative to the working directory, not to that file: write an "
		"absolute path, or a gateway started in another directory will not find the keys",
		serve->config);
}

/* Looks beside the configuration file for the files that it names by a relative path. */
static bool
resolve_paths(struct serve *serve, struct serve *said)
{
	char **const read[] = {&said->store_file,    &said->admin_token_file, &said->admin_tls,
	                       &said->admin_tls_key, &said->tls_cert,         &said->tls_key,
	                       &said->upstream_ca,   &said->jwks_ca,          &said->log_secret_file,
	                       &said->module};
	const char *slash = strrchr(serve->config, '/');
	char *directory = NULL;
	bool good;

	if (slash == NULL)
		return true;
	good = set_text(&directory, "%.*s/", (int)(slash - serve->config), serve->config) &&
	       look_beside(directory, &said->log_file, true) &&
	       note_relative_store(serve, said->store, directory);
	for (size_t i = 0; good && i < sizeof read / sizeof *read; i++)
		good = look_beside(directory, read[i], false);
	for (size_t i = 0; good && i < said->set_files.count; i++)
		good = look_beside(directory, &said->set_files.all[i], false);
	free(directory);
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
	serve->has_api_words = said.has_api_words;
	good = good && set_text(&serve->config, "%s", name) && resolve_paths(serve, &said) &&
	       serve_join(serve, &said, name);
	(void)fclose(file);
	serve_free(&said);
	return good;
}

/*
 * Distinguishes idem.conf from nginx.conf by how most lines end.  So a file with one wrong line still goes to
 * the right parser, which reports the mistake.
 */
bool
serve_is_config(const char *name)
{
	struct stat st;
	FILE *file = stat(name, &st) == 0 && S_ISREG(st.st_mode) ? fopen(name, "re") : NULL;
	size_t cap = 0, ours = 0, theirs = 0;
	char *line = NULL;

	if (file == NULL)
		return false;
	while (read_line_piece(&line, &cap, file) != -1) {
		char *text;

		(void)cut_comment(line);
		text = trim(line);
		if (text[0] == '\0')
			continue;
		if (strchr(";{}", text[strlen(text) - 1]) != NULL && !is_route_line(text))
			theirs++;
		else
			ours++;
	}
	free(line);
	(void)fclose(file);
	return ours > theirs;
}
