/* Formats options as lines of idem.conf. */
#include "report/lines.h"

#include <stdlib.h>

#include "io/pool.h"
#include "report/entry.h"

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
	char *spelled = NULL;
	const char *copy;

	if (!plain_spell_headers(words, &spelled))
		exit_without_memory();
	copy = pool_printf("%s", spelled);
	free(spelled);
	return copy;
}

struct serve_option
make_plain(const char *name, const char *value)
{
	struct serve_option plain = {.name = name, .value = value};
	char *line = NULL;

	if (!plain_spell(pool_printf("%s=%s", name, value), &line))
		exit_without_memory();
	if (line != NULL) {
		plain.name = pool_copy(line, strcspn(line, " "));
		plain.value = pool_printf("%s", line + strlen(plain.name) + 1);
	}
	free(line);
	return plain;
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

	/* Do not quote a plain setting, whose value already has any quotes that it needs. */
	if (!serve_is_plain_setting(line.name) && (strpbrk(line.value, is_one_word ? " #;" : "#;") != NULL ||
	                                           strchr("\"'=", line.value[0]) != NULL))
		line.value = in_quotes(line.value);
	return pool_printf("%s %s", line.name, line.value);
}
