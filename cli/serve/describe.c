/* Describes the options that were given, for compare.c and for the JSON log, which "idem report" reads. */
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

/*
 * Tells whether the directive's value is safe to show.  Many of nginx's directives can hold an API key for
 * the backend, so this lists the ones that cannot.
 */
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
	/* A directive for a header is safe if its value is a single variable, or "" to remove the header. */
	if (last != NULL)
		return strstr(directive->name, "_header") != NULL && last == strchr(directive->value, ' ') &&
		       is_variable_or_empty(last + 1);
	return directive->value[0] == '\0' || strcmp(directive->value, "on") == 0 ||
	       strcmp(directive->value, "off") == 0;
}

/* Adds the option to serve->given, and a copy without secrets to serve->shown. */
static bool
add_option(struct serve *serve, const char *name, const char *value)
{
	bool is_set = strcmp(name, "set") == 0, is_store = strcmp(name, "store") == 0, withheld = false, good;
	const char *file = is_set || is_store ? serve_find_value_file(value) : NULL, *end;
	struct directive directive = serve_parse_directive(value);
	char *masked;

	if (!words_add(&serve->given, "%s=%s", name, value))
		return false;
	/*
	 * A value with a query string is withheld, because the query may hold an API key.  A store's URI is
	 * exempt from that rule, because its options are known.
	 */
	if (file != NULL)
		value = file;
	else
		withheld = secrets_are_in(value) || (!is_store && strchr(value, '?') != NULL) ||
		           (is_set && !has_public_value(&directive));
	end = !withheld ? strchr(value, '\0') : is_set ? directive.value : value;
	if (withheld && is_set && strstr(directive.name, "_header") != NULL && strchr(end, ' ') != NULL)
		end = strchr(end, ' ') + 1; /* after the header's name */

	masked = strndup(value, (size_t)(end - value));
	if (masked == NULL)
		return out_of_memory();
	masked[secrets_mask_paths(masked, strlen(masked))] = '\0';
	good = words_add(&serve->shown, "%s%s=%s%s", name, file != NULL ? "-file" : "", masked,
	                 withheld ? WITHHELD : "");
	free(masked);
	return good;
}

static bool
join_options(struct serve *serve)
{
	size_t len;
	FILE *out = open_memstream(&serve->description, &len);
	bool good;

	if (out == NULL)
		return out_of_memory();
	for (size_t i = 0; i < serve->shown.count; i++) {
		(void)fputs(i > 0 ? "&" : "", out);
		for (const char *p = serve->shown.all[i]; *p != '\0'; p++)
			(void)fprintf(out,
			              *p < ' ' || *p > '~' || strchr("%&\"\\", *p) != NULL ? "%%%02X" : "%c",
			              (uint8_t)*p);
	}
	good = ferror(out) == 0;
	return (fclose(out) == 0 && good) || out_of_memory();
}

/*
 * Tells whether the value comes from the configuration file.  This is assumed for a value without a recorded
 * origin, because the file's relative paths lose their origin in resolve_paths().
 */
static bool
is_from_file(const struct serve *serve, const char *name, const char *value)
{
	const char *file = serve_find_value_file(value), *place = serve_find_origin(serve, name, value);
	size_t len = strlen(serve->config);

	if (file != NULL && (strcmp(name, "store") == 0 || strcmp(name, "set") == 0))
		place = serve_find_origin(serve, strcmp(name, "set") == 0 ? "set-file" : "store-file", file);
	return place == NULL || (strncmp(place, serve->config, len) == 0 && place[len] == ',');
}

enum source { ANY_SOURCE, FLAGS_AND_VARIABLES, THE_FILE };

static bool
add_options(struct serve *serve, enum source source)
{
	bool good = true;

	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		struct words values = serve_get_values(serve, setting);

		for (size_t i = 0; good && i < values.count; i++)
			if (source == ANY_SOURCE ||
			    is_from_file(serve, setting->name, values.all[i]) == (source == THE_FILE))
				good = add_option(serve, setting->name, values.all[i]);
	}
	return good;
}

/*
 * Lists the configuration file's options after the option "config", so that "idem report" can distinguish
 * them from flags.
 */
bool
serve_describe(struct serve *serve)
{
	char config[PATH_MAX];
	bool good;

	if (serve->has_api_words && realpath(serve->config, config) != NULL)
		good = add_options(serve, FLAGS_AND_VARIABLES) && add_option(serve, "config", config) &&
		       add_options(serve, THE_FILE);
	else
		good = add_options(serve, ANY_SOURCE);
	return good && join_options(serve);
}
