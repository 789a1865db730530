/* Passes on the messages of "nginx -t", with the user's own line in the place of the generated one. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

#define ERROR_MARK "[emerg] "

/*
 * Maps directives to the options that set them.  For a directive that is not listed, the option is found by
 * the value that nginx quotes in its error.
 */
static const struct {
	const char *directive, *options;
} written_by[] = {
	{"idempotency_store", "store"},
	{"idempotency_scope", "scope caller"},
	{"idempotency_token", "token caller"},
	{"idempotency_whoami", "whoami caller"},
	{"idempotency_former_scope", "former-caller"},
	{"idempotency_admin", "admin-token-file"},
	{"idempotency_log_secret", "log-secret-file"},
	{"client_max_body_size", "max-body"},
	{"load_module", "module"},
	{"user", "user"},
};

/* Returns the line with this number, without its newline, or NULL.  The caller frees it. */
static char *
read_line(const char *path, unsigned long number)
{
	FILE *file = fopen(path, "re");
	char *line = NULL;
	size_t capacity = 0;

	if (file == NULL)
		return NULL;
	while (number > 0 && read_line_piece(&line, &capacity, file) != -1)
		number--;
	(void)fclose(file);
	if (number > 0 || line == NULL) {
		free(line);
		return NULL;
	}
	line[strcspn(line, "\n")] = '\0';
	return line;
}

/* Tells whether the line "NAME VALUE;" of nginx's configuration was generated from this --set. */
static bool
has_written(const char *set, const char *line)
{
	struct directive directive = serve_parse_directive(set);
	size_t name_len = strcspn(line, " ;"), len = strlen(directive.value);
	const char *value = line + name_len + (line[name_len] == ' ');

	return is_listed(directive.name, line, name_len) && strncmp(value, directive.value, len) == 0 &&
	       strcmp(value + len, ";") == 0;
}

static const char *
find_by_line(const struct serve *serve, const char *line)
{
	const struct origin *all = serve->origins.all;

	/* Of two equal lines, nginx refuses the later one. */
	for (size_t i = serve->origins.count; i > 0; i--)
		if (strcmp(all[i - 1].name, "set") == 0 && has_written(all[i - 1].value, line))
			return all[i - 1].place;
	for (size_t i = 0; i < serve->routes.count; i++) {
		const struct route *route = &serve->sorted_routes[i];

		for (size_t n = 0; n < route->sets.count; n++)
			if (has_written(route->sets.all[n], line))
				return serve_find_origin(serve, "route", route->text);
	}
	for (size_t i = 0; i < serve->origins.count; i++)
		for (size_t n = 0; n < sizeof written_by / sizeof *written_by; n++)
			if (is_listed(written_by[n].directive, line, strcspn(line, " ")) &&
			    is_listed(written_by[n].options, all[i].name, strlen(all[i].name)))
				return all[i].place;
	return NULL;
}

/*
 * Tells whether the word is the setting's value, a path or a variable in that value, or the name of the
 * setting's directive.
 */
static bool
is_named_by(const struct origin *origin, const char *word, size_t len)
{
	struct directive directive = serve_parse_directive(origin->value);
	const char *value = strcmp(origin->name, "set") == 0 ? directive.value : origin->value;
	size_t value_len = strlen(value);

	if (value_len > 0 && len >= value_len && memcmp(word + len - value_len, value, value_len) == 0 &&
	    (len == value_len || word[len - value_len - 1] == '/'))
		return true;
	for (const char *p = value; len > 1 && (p = strchr(p, '/')) != NULL; p++)
		if (strcspn(p, " \"'&") == len && memcmp(p, word, len) == 0)
			return true;
	for (const char *p = value; (p = strchr(p, '$')) != NULL; p++)
		if (strspn(p + 1, VARIABLE_LETTERS) == len && strncasecmp(p + 1, word, len) == 0)
			return true;
	return is_listed(directive.name, word, len);
}

/*
 * Returns where the user gave the setting that nginx's message quotes.  The message's line number does not
 * always help: nginx detects some errors, such as a missing certificate, only at the end of the file.
 */
static const char *
find_by_quoted_word(const struct serve *serve, const char *message)
{
	if (strstr(message, "store \"keys\"") != NULL)
		return serve_find_origin(serve, "store", NULL);
	for (const char *word = message; (word = strchr(word, '"')) != NULL;) {
		size_t len = strcspn(++word, "\"");

		for (size_t i = 0; i < serve->origins.count; i++)
			if (is_named_by(&serve->origins.all[i], word, len))
				return serve->origins.all[i].place;
		for (size_t i = 0; i < serve->routes.count; i++) {
			const struct route *route = &serve->sorted_routes[i];

			if (strlen(route->name) == len && memcmp(route->name, word, len) == 0)
				return serve_find_origin(serve, "route", route->text);
		}
		word += len + (word[len] == '"');
	}
	return NULL;
}

/*
 * If the message names one of Idem's directives, logs the message with the setting's name instead, such as
 * "in-doubt", and returns true.
 */
static bool
say_as_setting(const char *message, const char *hint)
{
	const char *directive = strstr(message, "\"idempotency_");
	char name[NEAREST_WORD_MAX];
	int len = 0;

	if (directive == NULL ||
	    sscanf(directive, "\"idempotency_%47[a-z_]\" directive%n", name, &len) != 1 || len == 0)
		return false;
	for (char *p = name; (p = strchr(p, '_')) != NULL; p++)
		*p = '-';
	say("%.*s\"%s\"%s%s", (int)(directive - message), message, name, directive + len, hint);
	return true;
}

/*
 * Logs nginx's error, with a spelling hint.  The first quoted word in the message is the invalid one, and the
 * module quotes the valid choices after "it must be".
 */
static void
say_error(const struct serve *serve, const char *message)
{
	char typed[NEAREST_WORD_MAX] = "", right[NEAREST_WORD_MAX];
	struct nearest nearest = {.typed = typed};
	const char *choices = strstr(message, "it must be ");
	int len = 0;

	if (sscanf(message, "unknown directive \"%47[^\"]", typed) == 1)
		plain_offer_names(&nearest);
	else if (choices != NULL && sscanf(message, "invalid value \"%47[^\"]", typed) == 1)
		for (; sscanf(choices, "%*[^\"]\"%47[^\"]\"%n", right, &len) == 1 && len > 0; len = 0) {
			if (strcmp(right, typed) != 0 && strchr(right, '=') == NULL)
				nearest_offer(&nearest, right);
			choices += len;
		}
	if (!serve->has_api_words || !say_as_setting(message, nearest.hint))
		say("%s%s", message, nearest.hint);
	if (strstr(message, "a time") != NULL || strstr(message, "number of arguments") != NULL)
		say("a time or a size is one word, such as 30s, 7d or 64k; quote any other value that has "
		    "spaces");
	if (strstr(message, "password_file=") != NULL && strstr(message, strerror(EACCES)) != NULL)
		say("the workers read that file for each connection, so their user must be able to read it; "
		    "or put the whole URI into a store-file, which only \"idem serve\" reads");
}

/*
 * Cuts " in CONFIG:LINE" off the message.  Returns where the user gave the setting behind that generated
 * line, or NULL.
 */
static const char *
take_position(const struct serve *serve, const char *config, char *message)
{
	char *path = strstr(message, config), *line;
	const char *place;

	if (path == NULL || path - message < 4 || strncmp(path - 4, " in ", 4) != 0 ||
	    path[strlen(config)] != ':')
		return NULL;
	line = read_line(config, strtoul(path + strlen(config) + 1, NULL, 10));
	place = line != NULL ? find_by_line(serve, line + strspn(line, " ")) : NULL;
	free(line);
	path[-4] = '\0';
	return place;
}

/* Returns what follows "[emerg] " and the process id, or NULL if the message is no error. */
static const char *
find_error(const char *message)
{
	const char *text = strstr(message, ERROR_MARK);
	size_t id_len;

	if (text == NULL)
		return NULL;
	text += strlen(ERROR_MARK);
	id_len = strspn(text, "0123456789#");
	return strncmp(text + id_len, ": ", 2) == 0 ? text + id_len + 2 : text;
}

bool
serve_relay_messages(const struct serve *serve, const char *config, FILE *messages)
{
	char *message = NULL;
	size_t capacity = 0;
	bool blamed = false;

	while (getline(&message, &capacity, messages) != -1) {
		const char *place, *error;

		message[strcspn(message, "\n")] = '\0';
		place = take_position(serve, config, message);
		error = find_error(message);
		if (error != NULL && place == NULL)
			place = find_by_quoted_word(serve, error);
		if (error != NULL && place != NULL) {
			say_error(serve, error);
			blamed = strcmp(place, COMMAND_LINE) != 0;
			if (blamed)
				say("the error is in %s", place);
		} else if (place != NULL) {
			(void)fprintf(stderr, "%s in %s\n", message, place);
		} else if (!blamed || strstr(message, config) == NULL) {
			(void)fprintf(stderr, "%s\n", message);
		}
	}
	free(message);
	return blamed;
}
