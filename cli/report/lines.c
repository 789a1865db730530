/* Says options and advice in the words of idem.conf. */
#include "report/lines.h"

#include "io/pool.h"
#include "report/entry.h"

static const char *
skip_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

const char *
with_dashes(const char *name)
{
	char *copy = pool_printf("%s", name);

	for (char *p = copy; (p = strchr(p, '_')) != NULL; p++)
		*p = '-';
	return copy;
}

const char *
in_quotes(const char *text)
{
	char *quoted = pool_alloc(2 * strlen(text) + sizeof "\"\""), *end = quoted;

	*end++ = '"';
	for (; *text != '\0'; text++) {
		if (*text == '"' || *text == '\\')
			*end++ = '\\';
		*end++ = *text;
	}
	*end = '"';
	return quoted;
}

const char *
name_headers(const char *words)
{
	const char *named = "";

	if (strpbrk(words, "\"'") != NULL)
		return words;
	for (size_t len; *words != '\0'; words += len + (words[len] == ' ')) {
		const char *word, *header;

		len = strcspn(words, " ");
		word = pool_copy(words, len);
		header = skip_prefix(word, "$http_");
		if (header != NULL && header[strspn(header, VARIABLE_LETTERS)] == '\0')
			word = pool_printf("header %s", with_dashes(header));
		named = pool_printf("%s %s", named, word);
	}
	return named + strspn(named, " ");
}

struct serve_option
make_plain(const char *name, const char *value)
{
	const char *asked = is(name, "in_doubt") ? skip_prefix(value, "ask=") : NULL;

	if (asked != NULL)
		return (struct serve_option){.name = "ask", .value = asked};
	if (names_have("key former_key fallback_scope", name))
		value = name_headers(value);
	return (struct serve_option){.name = with_dashes(name), .value = value};
}

struct serve_option
option_in_api_words(const struct serve_option *option)
{
	const struct assignment *set = option->assignments;

	if (!is(option->name, "set") || !is(set->place, ""))
		return *option;
	if (is(set->name, "client_max_body_size"))
		return (struct serve_option){.name = "max-body", .value = set->value};
	return serve_is_plain_setting(set->name) ? make_plain(set->name, set->value) : *option;
}

const char *
option_as_line(const struct serve_option *option)
{
	struct serve_option line = option_in_api_words(option);
	bool is_one_word = names_have("guard policy store", line.name);

	/* A plain setting keeps its own quotes. */
	if (!serve_is_plain_setting(line.name) && (strpbrk(line.value, is_one_word ? " #;" : "#;") != NULL ||
	                                           strchr("\"'=", line.value[0]) != NULL))
		line.value = in_quotes(line.value);
	return pool_printf("%s %s", line.name, line.value);
}

static bool
is_option(const char *name)
{
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++)
		if (is(setting->name, name))
			return true;
	return false;
}

/* Returns the name of the line for a flag or a directive, or NULL if the word is neither. */
static const char *
name_line(const char *word)
{
	static const struct {
		const char *name, *line;
	} replaced[] = {
		{"scope", "caller"},         {"token", "caller oidc"},
		{"whoami", "caller whoami"}, {"former_scope", "former-caller"},
		{"guard", "route"},
	};
	const char *name = skip_prefix(word, word[0] == '-' ? "--" : "idempotency_");

	if (name == NULL)
		return NULL;
	for (size_t i = 0; i < sizeof replaced / sizeof *replaced; i++)
		if (is(replaced[i].name, name))
			return replaced[i].line;
	return is_option(name) || serve_is_plain_setting(name) ? with_dashes(name) : NULL;
}

const char *
advice_for_file(const char *text)
{
	const char *done = "", *rest = text;
	bool has_named_line = false;

	for (size_t len; *text != '\0'; text += len > 0 ? len : 1) {
		const char *line = NULL;
		bool is_quoted = text > rest && text[-1] == '"';

		len = strspn(text, VARIABLE_LETTERS "-$");
		if (has_named_line && skip_prefix(text, " (idem serve: ") != NULL &&
		    strchr(text, ')') != NULL) {
			len = strcspn(text, ")") + 1; /* it says the same with a flag */
			line = "";
		} else if (skip_prefix(text, "(idem serve: --") != NULL) {
			len = strlen("(idem serve: --");
			line = "(in the file: ";
		} else if (len > 0) {
			line = name_line(pool_copy(text, len));
		}
		if (line == NULL)
			continue;
		done = pool_printf("%s%.*s%s", done, (int)(text - rest), rest,
		                   text[0] == '-' && !is_quoted ? in_quotes(line) : line);
		rest = text + len;
		has_named_line = !is(line, "");
	}
	return pool_printf("%s%s", done, rest);
}
