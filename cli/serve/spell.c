/* Turns values of --set back into the plain lines of idem.conf. */
#include <stdlib.h>
#include <string.h>

#include "io/text.h"
#include "serve/grammar.h"

static void
use_dashes(char *text)
{
	for (; (text = strchr(text, '_')) != NULL; text++)
		*text = '-';
}

bool
plain_spell_headers(const char *value, char **text)
{
	const size_t prefix = strlen("$http_");
	bool good = set_text(text, "%s", strpbrk(value, "\"'") != NULL ? value : "");

	if (good && **text != '\0')
		return true;
	for (size_t len; good && *value != '\0'; value += len + strspn(value + len, " ")) {
		const char *space = **text != '\0' ? " " : "";
		size_t end = strlen(*text);

		len = strcspn(value, " ");
		if (strncmp(value, "$http_", prefix) != 0 ||
		    prefix + strspn(value + prefix, VARIABLE_LETTERS) != len) {
			good = set_text(text, "%s%s%.*s", *text, space, (int)len, value);
			continue;
		}
		good = set_text(text, "%s%sheader %.*s", *text, space, (int)(len - prefix), value + prefix);
		if (good)
			use_dashes(*text + end);
	}
	return good;
}

bool
plain_spell(const char *set, char **line)
{
	size_t len = strcspn(set, "=");
	const char *value = set + len + (set[len] != '\0');
	char *name = NULL, *words = NULL;
	bool good = set_text(&name, "%.*s", (int)len, set);

	if (good && strcmp(name, "in_doubt") == 0 && strncmp(value, "ask=", strlen("ask=")) == 0) {
		good = set_text(line, "ask %s", value + strlen("ask="));
	} else if (good && serve_is_plain_setting(name)) {
		bool takes_headers = is_listed("key former_key fallback_scope", name, len);

		use_dashes(name);
		good = (!takes_headers || plain_spell_headers(value, &words)) &&
		       set_text(line, "%s %s", name, takes_headers ? words : value);
	}
	free(name);
	free(words);
	return good;
}
