/* Idem's settings as plain lines: "in-doubt retry" means "set in_doubt=retry". */
#include <stdlib.h>
#include <string.h>

#include "base/ascii.h"
#include "formats/word.h"
#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

static const char *const all_names[] = {
	"ask",
#include "directive_names.h"
};

enum { NAMES = sizeof all_names / sizeof *all_names };

_Static_assert(NAMES <= PLAIN_SETTINGS_MAX, "there must be room for each setting's flag");

static void
respell(const char *name, char from, char to, char out[NEAREST_WORD_MAX])
{
	(void)snprintf(out, NEAREST_WORD_MAX, "%s", name);
	for (char *p = out; (p = strchr(p, from)) != NULL; p++)
		*p = to;
}

const char *const *
serve_plain_settings(void)
{
	static const char with_own_option[] = "contract log_secret scope token whoami";
	static char texts[NAMES][NEAREST_WORD_MAX];
	static const char *names[NAMES + 1];
	size_t count = 0;

	if (names[0] != NULL)
		return names;
	for (size_t i = 0; i < NAMES; i++)
		if (!is_listed(with_own_option, all_names[i], strlen(all_names[i]))) {
			respell(all_names[i], '_', '-', texts[i]);
			names[count++] = texts[i];
		}
	return names;
}

bool
serve_is_plain_setting(const char *name)
{
	char dashed[NEAREST_WORD_MAX];

	respell(name, '_', '-', dashed);
	for (const char *const *each = serve_plain_settings(); *each != NULL; each++)
		if (strcmp(*each, dashed) == 0)
			return true;
	return false;
}

void
plain_offer_names(struct nearest *nearest)
{
	for (const char *const *each = serve_plain_settings(); *each != NULL; each++)
		nearest_offer(nearest, *each);
}

bool
plain_name_header(const char *header, char **variable)
{
	/* The message does not quote the input, which may include the header's value. */
	if (header[0] == '\0' || header[strspn(header, VARIABLE_LETTERS "-")] != '\0') {
		say("give only the name of a header, such as X-Api-Key: letters, digits, \"-\" and \"_\"");
		return false;
	}
	if (!set_text(variable, "$http_%s", header))
		return false;
	for (char *p = *variable; *p != '\0'; p++)
		*p = (char)(*p == '-' ? '_' : idem_ascii_lower(*p));
	return true;
}

/* Appends the value to *set, with a variable in the place of each "header NAME". */
static bool
append_with_headers(const char *value, char **set)
{
	char *word = NULL;
	bool good = true, is_name = false;

	for (size_t len; good && (*value != '\0' || is_name); value += len + strspn(value + len, " ")) {
		len = strcspn(value, " ");
		if (is_name && memchr(value, '_', len) != NULL) {
			say("nginx drops a header with \"_\" in its name: write $http_NAME instead, and add "
			    "\"set server underscores_in_headers=on\"");
			free(word);
			return false;
		}
		good = set_text(&word, "%.*s", (int)len, value) &&
		       (!is_name || plain_name_header(word, &word));
		is_name = good && strcmp(word, "header") == 0;
		if (good && !is_name)
			good = set_text(set, "%s%s%s", *set, word, value[len] != '\0' ? " " : "");
	}
	free(word);
	return good;
}

bool
plain_translate(const char *name, const char *value, char **set)
{
	char directive[NEAREST_WORD_MAX];

	respell(name, '-', '_', directive);
	if (value[strspn(value, " ")] == '\0') {
		say("\"%s\" has no value", name);
		return false;
	}
	if (idem_word_has_curly_quote(value)) {
		say(IDEM_WORD_CURLY_FAULT);
		return false;
	}
	if (strcmp(directive, "ask") == 0 && (strchr(value, '{') != NULL || strstr(value, "/:") != NULL)) {
		say("\"ask\" must be a path without parameters such as {id}; the API gets the original "
		    "request's path in the header Idempotency-Ask");
		return false;
	}
	if (strcmp(directive, "ttl") == 0 && value[strspn(value, "0123456789")] == '\0') {
		say("\"ttl\" needs a unit: write %sd for days, %sh for hours or %ss for seconds", value,
		    value, value);
		return false;
	}
	if (!serve_is_one_directive(value)) {
		say("\"%s\": lines do not end with \";\", and a word with ; { } or # needs quotes", name);
		return false;
	}
	if (strcmp(directive, "ask") == 0)
		return set_text(set, "in_doubt=ask=%s", value);
	if (!is_listed("key former_key fallback_scope", directive, strlen(directive)))
		return set_text(set, "%s=%s", directive, value);
	if (is_listed(value, "header", strlen("header")))
		return set_text(set, "%s=", directive) && append_with_headers(value, set);
	if (strpbrk(value, "$=") != NULL || strcmp(value, "off") == 0)
		return set_text(set, "%s=%s", directive, value);
	say("\"%s\" has a constant value, which would be the same for every request: to read a header, write "
	    "\"%s header NAME\"",
	    name, name);
	return false;
}

bool
plain_split(const char *text, struct words *words)
{
	for (text += strspn(text, " "); *text != '\0'; text += strspn(text, " ")) {
		struct idem_word word;
		const char *fault = idem_word_measure(text, &word);

		if (fault != NULL) {
			say("%s", fault);
			return false;
		}
		if (!words_add(words, "%.*s", (int)word.len, text))
			return false;
		(void)idem_word_take_quotes(words->all[words->count - 1] + word.value_at);
		text += word.len;
	}
	return true;
}
