/* Reads the options that are directives of nginx, --set and --scope, as nginx would. */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

static bool
is_own_directive(const char *name, size_t len)
{
	static const char *const names[] = {
#include "directive_names.h" /* meson.build makes it from the module's table */
	};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strlen(names[i]) == len && memcmp(names[i], name, len) == 0)
			return true;
	return false;
}

const char *
serve_end_of_word(const char *word)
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

static bool
is_one_directive(const char *value)
{
	while (value != NULL) {
		value += strspn(value, " ");
		if (*value == '\0')
			return true;
		value = strchr(";{}#", *value) == NULL ? serve_end_of_word(value) : NULL;
	}
	return false;
}

/* Takes the first word if it names a place. */
static const char *
take_place(const char *text, struct directive *directive)
{
	static const char *const levels[LEVEL_ROUTE] = {"main",     "events", "http",
	                                                "upstream", "server", "status"};
	size_t len = strcspn(text, " ");
	const char *rest = text + len + strspn(text + len, " ");

	if (text[len] == '\0')
		return text;
	if (text[0] == '/') {
		directive->path_len = len;
		return rest;
	}
	for (enum level level = LEVEL_MAIN; level < LEVEL_ROUTE; level++)
		if (strlen(levels[level]) == len && memcmp(levels[level], text, len) == 0) {
			directive->level = level;
			return rest;
		}
	return text;
}

struct directive
serve_parse_directive(const char *text)
{
	static const char prefix[] = "idempotency_";
	struct directive directive = {.level = LEVEL_ROUTE, .path = text, .value = ""};
	const char *name = take_place(text, &directive);
	size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
	size_t skipped = strncmp(name, prefix, sizeof prefix - 1) == 0 ? sizeof prefix - 1 : 0;

	/* Only a place shows that a directive without arguments is meant. */
	if (len >= sizeof directive.name - sizeof prefix ||
	    (name[len] == '=' ? name[len + 1] == '\0' : name[len] != '\0' || name == text))
		return directive;
	directive.own = is_own_directive(name + skipped, len - skipped);
	(void)snprintf(directive.name, sizeof directive.name, "%s%.*s",
	               directive.own && skipped == 0 ? prefix : "", (int)len, name);
	directive.value = name + len + (name[len] == '=');
	return directive;
}

bool
serve_is_directive(const char *text)
{
	struct directive directive = serve_parse_directive(text);
	size_t shown = strcspn(text, "= :");

	if (directive.name[0] == '\0' || !is_one_directive(directive.value))
		/* The value may be a backend's API key. */
		say("--set: \"%.*s%s\" is not of the form NAME=VALUE, or it is more than one directive; "
		    "before it you may put a path, or one of main, events, http, upstream, server and status",
		    (int)shown, text, text[shown] != '\0' ? "..." : "");
	else if (directive.level != LEVEL_ROUTE &&
	         (directive.own || strcmp(directive.name, "idempotency") == 0))
		say("--set: %s applies only to guarded paths: omit \"%.*s\", or give a path instead",
		    directive.name, (int)shown, text);
	/* Without a place it was always accepted, and can work in a printed configuration. */
	else if (strcmp(directive.name, "include") == 0 &&
	         (directive.level != LEVEL_ROUTE || directive.path_len > 0) &&
	         directive.value[strspn(directive.value, " \"'")] != '/')
		say("--set: include needs an absolute path, because nginx runs in a temporary directory");
	else
		return true;
	return false;
}

bool
serve_is_repeatable(const struct directive *directive)
{
	static const char *const names[] = {
		"allow",   "deny", "error_page", "limit_req", "limit_conn",
		"include", "env",  "set",        "rewrite",   "idempotency_token_claim"};
	const char *last = strrchr(directive->name, '_');

	if (strcmp(directive->name, "idempotency_answer") == 0)
		return true;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(names[i], directive->name) == 0)
			return true;
	return last != NULL && strcmp(last, "_header") == 0 &&
	       strcmp(directive->name, "real_ip_header") != 0 &&
	       strcmp(directive->name, "idempotency_trace_header") != 0;
}

const char *
serve_first_argument(const struct directive *directive, size_t *ret_len)
{
	const char *word = directive->value + strspn(directive->value, " \"'");

	*ret_len = strcspn(word, " \"'");
	return word;
}

bool
serve_set_the_same(const struct directive *one, const struct directive *other)
{
	size_t len, other_len;
	const char *word = serve_first_argument(one, &len),
		   *other_word = serve_first_argument(other, &other_len);

	return strcmp(one->name, other->name) == 0 &&
	       (!serve_is_repeatable(one) || (len == other_len && strncasecmp(word, other_word, len) == 0));
}

struct directive
serve_find_directive(const struct serve *serve, const char *name)
{
	for (size_t i = 0; i < serve->sets.count; i++) {
		struct directive directive = serve_parse_directive(serve->sets.all[i]);

		if (directive.level == LEVEL_ROUTE && directive.path_len == 0 &&
		    strcmp(directive.name, name) == 0)
			return directive;
	}
	return (struct directive){0};
}

const char *
serve_find_set(const struct serve *serve, const char *name)
{
	return serve_find_directive(serve, name).value;
}

/* ---- --scope ---- */

static const char required[] = " required";

static size_t
without_blanks(const char *text, size_t len)
{
	while (len > 0 && text[len - 1] == ' ')
		len--;
	return len;
}

static bool
ends_in_required(const char *text, size_t len)
{
	size_t tail = sizeof required - 1;

	return len > tail && memcmp(text + len - tail, required, tail) == 0;
}

/* In the words of nginx, and with the way to say what it would take in quotes. */
static bool
refuse_scope(const char *word)
{
	say("--scope: invalid value \"%s\" in \"idempotency_scope\" directive, it must be \"required\" "
	    "or \"verified\" after an expression, each at most once and in that order; for an expression "
	    "with spaces, use --set "
	    "'scope=\"EXPRESSION\"'",
	    word);
	return false;
}

/* A text is never empty: nobody would be refused. */
static bool
can_be_required(const char *expression, size_t len)
{
	if (memchr(expression, '$', len) != NULL)
		return true;
	say("--scope: constant value \"%.*s\" in \"idempotency_scope\" directive: "
	    "\"required\" needs a variable, which begins with $",
	    (int)len, expression);
	return false;
}

static bool
read_quoted_scope(const char *text, struct serve_scope *ret)
{
	const char *end = serve_end_of_word(text), *rest = end != NULL ? end + strspn(end, " ") : text;

	if (end == NULL || (*rest != '\0' && strcmp(rest, required + 1) != 0))
		return refuse_scope(rest);
	/* Quotes around both make a text that is never empty. */
	if (ends_in_required(text, (size_t)(end - text) - 1))
		return refuse_scope(text);
	if (*rest != '\0' && !can_be_required(text, (size_t)(end - text)))
		return false;
	*ret = (struct serve_scope){text, (size_t)(end - text), true, *rest != '\0', false};
	return true;
}

static bool
are_variables(const char *text, size_t len)
{
	for (size_t i = 0, word; i < len; i += word + strspn(text + i + word, " ")) {
		word = strcspn(text + i, " ");
		if (memchr(text + i, '$', word) == NULL)
			return false;
	}
	return true;
}

static bool
read_scope(const char *text, struct serve_scope *ret)
{
	size_t len, first;
	bool is_required;

	text += strspn(text, " ");
	if (*text == '"' || *text == '\'')
		return read_quoted_scope(text, ret);
	len = without_blanks(text, strlen(text));
	is_required = ends_in_required(text, len);
	if (is_required)
		len = without_blanks(text, len - (sizeof required - 1));
	first = strcspn(text, " ");
	/* A blank between two is never empty: nobody would be refused. */
	if (first < len && (is_required || !are_variables(text, len)))
		return refuse_scope(text + first + strspn(text + first, " "));
	if (len == sizeof required - 2 && memcmp(text, required + 1, len) == 0)
		return refuse_scope(text);
	if (is_required && !can_be_required(text, len))
		return false;
	*ret = (struct serve_scope){text, len, false, is_required, false};
	return true;
}

bool
serve_read_scope(const char *text, struct serve_scope *ret)
{
	static const char verified[] = " verified";
	size_t len = without_blanks(text, strlen(text)), tail = sizeof verified - 1;
	char *rest = NULL;
	bool good;

	if (len <= tail || memcmp(text + len - tail, verified, tail) != 0)
		return read_scope(text, ret);
	good = set_text(&rest, "%.*s", (int)without_blanks(text, len - tail), text) && read_scope(rest, ret);
	if (good) {
		ret->expression = text + (ret->expression - rest);
		ret->verified = true;
	}
	free(rest);
	return good;
}
