/* Lists of options for idem serve. */
#include "report/options.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "formats/percent.h"
#include "io/pool.h"
#include "report/entry.h"
#include "report/secrets.h"

struct serve_option *
options_add(struct options *options, const char *name, const char *value)
{
	struct serve_option *option = pool_alloc(sizeof *option);

	*option = (struct serve_option){
		.name = name, .value = value, .assignments = assignments_read(name, value)};
	*(options->last != NULL ? &options->last->next : &options->first) = option;
	return options->last = option;
}

bool
options_read_logged(struct options *options, const char *text)
{
	for (struct idem_bytes rest = idem_bytes_of(text); rest.len > 0;) {
		struct idem_bytes encoded = idem_bytes_split(&rest, '&'),
				  name = idem_bytes_split(&encoded, '=');
		char *value = pool_alloc(encoded.len + 1);
		size_t len = idem_percent_copy(encoded.data, encoded.len, 0, value);

		if (name.len == 0 || strspn(name.data, "abcdefghijklmnopqrstuvwxyz0123456789-") != name.len)
			return false;
		for (size_t i = 0; i < len; i++)
			if ((uint8_t)value[i] < ' ' || value[i] == 0x7f)
				return false;
		(void)options_add(options, pool_copy(name.data, name.len), value);
	}
	return true;
}

/* Returns the full name of an option that may be abbreviated, or NULL. */
static const char *
complete_name(const char *start, size_t len)
{
	if (len > 0 && strncmp("config", start, len) == 0)
		return "config";
	for (const struct setting *setting = serve_settings; len > 0 && setting->name != NULL; setting++)
		if (strncmp(setting->name, start, len) == 0)
			return setting->name;
	return NULL;
}

void
options_read_command(struct options *options, const struct words *command)
{
	for (size_t i = 0; i < command->count; i++) {
		const char *word = command->all[i], *name, *rest;
		bool is_long = strncmp(word, "--", 2) == 0;

		if (is(word, "serve")) /* the earlier options were those of docker or sudo */
			*options = (struct options){0};
		if (!is_long && strncmp(word, "-u", 2) != 0 && strncmp(word, "-c", 2) != 0)
			continue;
		word += is_long ? 2 : 1;
		rest = word + (is_long ? strcspn(word, "=") : 1);
		name = complete_name(word, (size_t)(rest - word));
		if (name == NULL)
			continue;
		if (*rest != '\0')
			rest += is_long;
		else
			rest = i + 1 < command->count && command->all[i + 1][0] != '-' ? command->all[++i]
			                                                               : "on";
		(void)options_add(options, name, rest);
	}
}

bool
options_have(const struct options *options, const struct serve_option *option)
{
	for (const struct serve_option *each = options->first; each != NULL; each = each->next)
		if (is(each->name, option->name) && is(each->value, value_like(each->value, option->value)))
			return true;
	return false;
}

const char *
options_find(const struct options *options, const char *name)
{
	const char *value = NULL;

	for (const struct serve_option *option = options->first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (is(each->name, name) && is(each->place, ""))
				value = each->value;
	return value;
}

bool
options_set_anywhere(const struct options *options, const char *names)
{
	for (const struct serve_option *option = options->first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (names_have(names, each->name))
				return true;
	return false;
}

bool
option_affects_requests(const struct serve_option *option)
{
	return names_have("upstream upstream-timeout trusted-proxy max-body guard route contract "
	                  "caller former-caller scope token whoami set set-file",
	                  option->name);
}

bool
option_is_withheld(const struct serve_option *option)
{
	return strstr(option->value, WITHHELD) != NULL;
}

const char *
shell_word(const char *text)
{
	char *word = NULL, *copy;

	if (!set_shell_word(&word, "%s", text))
		exit_without_memory();
	copy = pool_printf("%s", word);
	free(word);
	return copy;
}

const char *
option_as_flag(const struct serve_option *option)
{
	return pool_printf("--%s %s", option->name, shell_word(option->value));
}

const char *
option_as_directive(const struct serve_option *option)
{
	struct directive set = serve_parse_directive(option->value);
	const char *contract;

	if (is(option->name, "upstream-timeout"))
		return pool_printf("proxy_read_timeout %s;", option->value);
	if (is(option->name, "contract")) {
		contract = serve_find_contract_name(option->value);
		set = serve_parse_directive(pool_printf("%.*scontract=%s", (int)(contract - option->value),
		                                        option->value, contract));
	} else if (!is(option->name, "set")) {
		return pool_printf(is(option->name, "scope") ? "idempotency_%s \"%s\";"
		                                             : "idempotency_%s %s;",
		                   option->name, option->value);
	}
	return set.path_len == 0 ? pool_printf("%s %s;", set.name, set.value)
	                         : pool_printf("%s %s;  # in a copy of its location, for %.*s", set.name,
	                                       set.value, (int)set.path_len, set.path);
}

const char *
header_variable(const char *header)
{
	char *variable = pool_printf("$http_%s", header);

	for (char *p = variable + 1; *p != '\0'; p++)
		*p = (char)(isalnum((uint8_t)*p) ? tolower((uint8_t)*p) : '_');
	return variable;
}
