/* Describes the options that were given, for the JSON log.  cli/report/settings.c reads that. */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/secrets.h"
#include "serve/serve.h"

static bool
is_variable_or_empty(const char *word)
{
	return (word[0] == '$' && word[1 + strspn(word + 1, VARIABLE_LETTERS)] == '\0') ||
	       strcmp(word, "\"\"") == 0 || strcmp(word, "''") == 0;
}

/* A key for the backend can be in many of nginx's directives, so this lists those that cannot hold one. */
static bool
has_public_value(const struct directive *directive)
{
	static const char *const parts[] = {
		"_timeout",   "_size",    "_buffers",  "_upstream", "_log",         "_path",    "_version",
		"_protocols", "_ciphers", "_hide_",    "_ignore_",  "_pass_header", "allow",    "deny",
		"gzip",       "include",  "keepalive", "limit_",    "real_ip",      "resolver", "worker_"};
	const char *last = strrchr(directive->value, ' ');

	if (directive->own || strcmp(directive->name, "idempotency") == 0)
		return true;
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		if (strstr(directive->name, parts[i]) != NULL)
			return true;
	/* A header that is set to one variable, or removed. */
	if (last != NULL)
		return strstr(directive->name, "_header") != NULL && last == strchr(directive->value, ' ') &&
		       is_variable_or_empty(last + 1);
	return directive->value[0] == '\0' || strcmp(directive->value, "on") == 0 ||
	       strcmp(directive->value, "off") == 0;
}

static bool
put_masked(FILE *out, const char *text, size_t len)
{
	char *copy = strndup(text, len);

	if (copy == NULL)
		return false;
	copy[secrets_mask_paths(copy, len)] = '\0';
	for (const char *p = copy; *p != '\0'; p++)
		(void)fprintf(out, *p < ' ' || *p > '~' || strchr("%&\"\\", *p) != NULL ? "%%%02X" : "%c",
		              (uint8_t)*p);
	free(copy);
	return true;
}

static bool
put_option(FILE *out, const char *name, const char *value)
{
	bool is_set = strcmp(name, "set") == 0, is_store = strcmp(name, "store") == 0, withheld = false;
	const char *file = is_set || is_store ? serve_find_value_file(value) : NULL, *end;
	struct directive directive = serve_parse_directive(value);

	/* A store's options are known, but any other query may have a key. */
	if (file != NULL)
		value = file;
	else
		withheld = secrets_are_in(value) || (!is_store && strchr(value, '?') != NULL) ||
		           (is_set && !has_public_value(&directive));
	end = !withheld ? strchr(value, '\0') : is_set ? directive.value : value;
	if (withheld && is_set && strstr(directive.name, "_header") != NULL && strchr(end, ' ') != NULL)
		end = strchr(end, ' ') + 1; /* after the header's name */

	(void)fprintf(out, "%s%s%s=", ftell(out) > 0 ? "&" : "", name, file != NULL ? "-file" : "");
	return put_masked(out, value, (size_t)(end - value)) && fputs(withheld ? WITHHELD : "", out) != EOF;
}

bool
serve_describe(struct serve *serve)
{
	char config[PATH_MAX];
	size_t len;
	FILE *out = open_memstream(&serve->description, &len);
	bool good = true;

	if (out == NULL)
		return out_of_memory();
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		struct words values = serve_get_values(serve, setting);

		for (size_t i = 0; good && i < values.count; i++)
			good = put_option(out, setting->name, values.all[i]);
	}
	if (serve->has_api_words && realpath(serve->config, config) != NULL)
		good = good && put_option(out, "config", config);
	good = good && ferror(out) == 0;
	return (fclose(out) == 0 && good) || out_of_memory();
}
