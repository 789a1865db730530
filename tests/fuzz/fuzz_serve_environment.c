/*
 * The environment of idem serve.  Input: NAME=VALUE, without IDEM_SERVE_; if the name ends with _FILE, the
 * value is the content of that file.  Values are clean and trimmed, and the filter of messages hides their
 * passwords.
 */
#include "io/secrets.c" /* NOLINT(bugprone-suspicious-include): its list must be emptied here */

#include <unistd.h>

#include "fuzz.h"
#include "serve/serve.h"

static void
require_value(const char *value)
{
	require(value == NULL || (value[0] != '\0' && value[0] != ' ' && value[strlen(value) - 1] != ' ' &&
	                          serve_is_clean("value", value)));
}

static void
read_environment(char *entry)
{
	char **saved = environ;
	struct serve serve = {0};

	environ = (char *[]){entry, NULL};
	if (serve_read_environment(&serve))
		require(serve_note_environment(&serve));
	environ = saved;
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		const struct words *words = serve_member(&serve, setting);

		if (setting->arity == ONE)
			require_value(*(char **)serve_member(&serve, setting));
		for (size_t i = 0; setting->arity != ONE && i < words->count; i++)
			require_value(words->all[i]);
	}
	serve_free(&serve);
}

/* As when nginx quotes an argument. */
static void
require_masking(const char *text)
{
	char *line, *shown = NULL;
	int half = (int)strlen(text) / 2;
	size_t len;
	FILE *out = open_memstream(&shown, &len);

	require(out != NULL &&
	        asprintf(&line, "redis://:%.*s" SECRET "%s@host", half, text, text + half) > 0);
	require(secrets_remember(line) && write_masked(out, line, strlen(line)) > 0 && fclose(out) == 0);
	require(strstr(shown, SECRET) == NULL && strstr(shown, "***") != NULL);
	free(shown);
	free(line);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = string_copy(data, size), *entry;
	size_t len = strcspn(text, "=");
	const char *value = text + len + (text[len] == '=');

	require_masking(value);
	if (len >= 5 && strncmp(text + len - 5, "_FILE", 5) == 0)
		value = file_with(data + (value - text), size - (size_t)(value - text));
	require(asprintf(&entry, "IDEM_SERVE_%.*s=%s", (int)len, text, value) > 0);
	read_environment(entry);
	while (inputs != NULL) {
		struct input *next = inputs->next;

		free(inputs);
		inputs = next;
	}
	free(entry);
	free(text);
	return 0;
}
