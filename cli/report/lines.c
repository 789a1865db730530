/* Says options in the words of idem.conf. */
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
