/*
 * Brings a setting into Idem's own spelling, if its meaning is plain: "TTL" is "ttl", "false" is "off", and
 * "7 days" is "7d".  All other text stays as it is, so that the setting's own check explains it.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/ascii.h"
#include "base/bytes.h"
#include "formats/word.h"
#include "http/defaults.h"
#include "http/settings.h"
#include "io/text.h"
#include "serve/serve.h"

#define DIGITS "0123456789"

/* ---- names ---- */

/* Ignores case, "-" and "_", so that "maxResponse" and "MAX_RESPONSE" both match "max-response". */
static bool
is_same_name(const char *typed, size_t len, const char *name)
{
	const char *end = typed + len;

	for (; typed < end; typed++) {
		name += *name == '-';
		if (*typed != '-' && *typed != '_' && idem_ascii_lower(*typed) != *name++)
			return false;
	}
	return *name == '\0';
}

const char *
respell_name(const char *typed, size_t len)
{
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++)
		if (is_same_name(typed, len, setting->name))
			return setting->name;
	for (const char *const *each = serve_plain_settings(); *each != NULL; each++)
		if (is_same_name(typed, len, *each))
			return *each;
	return NULL;
}

/* ---- values ---- */

/* A word as Idem spells it, and the words that mean the same, in lower case. */
struct synonyms {
	const char *own, *others;
};

static const struct synonyms switches[] = {
	{"on", "on true yes enable enabled 1"},
	{"off", "off false no disable disabled 0"},
	{0},
};

static const struct synonyms time_units[] = {
	{"ms", "ms msec millisecond milliseconds"},
	{"s", "s sec secs second seconds"},
	{"m", "m min mins minute minutes"},
	{"h", "h hr hrs hour hours"},
	{"d", "d day days"},
	{"w", "w week weeks"},
	{"y", "y year years"},
	{0},
};

static const struct synonyms size_units[] = {
	{"k", "k kb kib"},
	{"m", "m mb mib"},
	{"g", "g gb gib"},
	{0},
};

static void
lower_case(char *text, size_t len)
{
	for (size_t i = 0; i < len; i++)
		text[i] = idem_ascii_lower(text[i]);
}

static const char *
find_own_word(const struct synonyms *table, const char *typed)
{
	char lower[NEAREST_WORD_MAX];

	(void)snprintf(lower, sizeof lower, "%s", typed);
	lower_case(lower, strlen(lower));
	for (; table->own != NULL; table++)
		if (is_listed(table->others, lower, strlen(lower)))
			return table->own;
	return NULL;
}

static bool
respell_switch(const char *typed, char **value)
{
	const char *word = find_own_word(switches, typed);

	return word == NULL || set_text(value, "%s", word);
}

static bool
respell_amount(const struct synonyms *units, const char *typed, char **value)
{
	size_t digits = strspn(typed, DIGITS);
	const char *word = typed + digits + strspn(typed + digits, " "), *unit = find_own_word(units, word);

	/* To nginx, "M" means months.  Others write it for minutes. */
	if (digits == 0 || unit == NULL || (units == time_units && strcmp(word, "M") == 0))
		return true;
	return set_text(value, "%.*s%s", (int)digits, typed, unit);
}

static bool
respell_choice(const char *const *words, const char *typed, char **value)
{
	for (; *words != NULL; words++) {
		const char *word = find_own_word(switches, typed);

		if (strcasecmp(typed, *words) == 0 || (word != NULL && strcmp(word, *words) == 0))
			return set_text(value, "%s", *words);
	}
	return true;
}

/*
 * For a setting that takes a name, a path or an expression, or else "off".  It has fewer synonyms than a
 * switch, because "disable" can be a name.
 */
static bool
respell_off(const char *typed, char **value)
{
	static const struct synonyms off[] = {{"off", "off false no"}, {0}};

	return find_own_word(off, typed) == NULL || set_text(value, "off");
}

/* For a list of Idem's own words, or of statuses. */
static void
respell_words(char *list)
{
	lower_case(list, strlen(list));
	for (char *p = list; (p = strchr(p, ',')) != NULL; p++)
		*p = ' ';
}

/*
 * Methods are in upper case, and the words between them in lower case.  A prefix after "=" stays, and so does
 * a list with quotes or escapes, in which a space may not end a word.
 */
static void
respell_methods(char *list)
{
	if (strpbrk(list, "\"'\\") != NULL)
		return;
	for (size_t len; *list != '\0'; list += len + strspn(list + len, " ")) {
		size_t letters = strcspn(list, " =,");

		len = list[letters] == '=' ? strcspn(list, " ") : letters;
		lower_case(list, letters);
		if (!is_listed("optional lenient", list, letters))
			for (size_t i = 0; i < letters; i++)
				list[i] = (char)toupper((unsigned char)list[i]);
		if (list[len] == ',')
			list[len] = ' ';
	}
}

static const struct idem_setting *
find_row(const char *name)
{
	char underscored[NEAREST_WORD_MAX];

	(void)snprintf(underscored, sizeof underscored, "%s", name);
	for (char *p = underscored; (p = strchr(p, '-')) != NULL; p++)
		*p = '_';
	return idem_setting_find(IDEM_HOSTS_GATEWAY, idem_bytes_of(underscored));
}

static bool
has_form(const char *name, const char *form, enum idem_setting_type type)
{
	const struct setting *setting = serve_find_setting(name);
	const struct idem_setting *row = find_row(name);

	return setting != NULL ? strcmp(setting->value, form) == 0 : row != NULL && row->type == type;
}

/* "typed" is *value without its quotes. */
static bool
respell_typed(const char *name, const char *typed, char **value)
{
	const struct idem_setting *row = find_row(name);

	if (has_form(name, "on|off", IDEM_SETTING_FLAG) ||
	    (row != NULL && strcmp(row->name, "double_submit") == 0))
		return respell_switch(typed, value);
	if (has_form(name, "TIME", IDEM_SETTING_TIME))
		return respell_amount(time_units, typed, value);
	if (has_form(name, "SIZE", IDEM_SETTING_SIZE))
		return respell_amount(size_units, typed, value);
	if (row != NULL && row->words != NULL)
		return respell_choice(row->words, typed, value);
	if (is_listed("fallback-scope first-sent former-key jsonrpc login-page probe trace-header", name,
	              strlen(name)))
		return respell_off(typed, value);
	if (strcmp(name, "methods") == 0)
		respell_methods(*value);
	else if (is_listed("correctable key-format retryable silence unknown", name, strlen(name)))
		respell_words(*value);
	else if (is_listed("caller former-caller log-format workers", name, strlen(name)))
		lower_case(*value, strcspn(*value, " "));
	return true;
}

static bool
respell_setting(const char *name, char **value)
{
	char *typed = NULL;
	bool good = set_text(&typed, "%s", *value);

	if (good)
		(void)idem_word_take_quotes(typed);
	good = good && respell_typed(name, typed, value);
	free(typed);
	return good;
}

/* ---- routes ---- */

/* Appends a word of a route to *route.  A name that Idem reads as typed stays, because advice quotes the
 * line. */
static bool
append_word(const char *text, struct idem_word word, char **route)
{
	const char *name = word.value_at > 0 ? respell_name(text, word.value_at - 1) : NULL;
	char *typed = NULL, *value = NULL;
	bool good;

	if (idem_ascii_is((struct idem_bytes){text, word.len}, "off"))
		return set_text(route, "%soff", *route);
	if (name == NULL)
		return set_text(route, "%s%.*s", *route, (int)word.len, text);
	good = set_text(&typed, "%.*s", (int)word.value_at - 1, text) &&
	       set_text(&value, "%.*s", (int)(word.len - word.value_at), text + word.value_at) &&
	       respell_setting(name, &value) &&
	       set_text(route, "%s%s=%s", *route, serve_is_plain_setting(typed) ? typed : name, value);
	free(typed);
	free(value);
	return good;
}

/* Copies the rest unchanged from a faulty word on, which route_read() explains. */
static bool
respell_route(const char *text, char **route)
{
	struct idem_word word;

	if (!set_text(route, "%s", ""))
		return false;
	while (*text != '\0' && *text != ' ' && idem_word_measure(text, &word) == NULL) {
		size_t spaces = strspn(text + word.len, " ");

		if (!append_word(text, word, route) || !set_text(route, "%s%*s", *route, (int)spaces, ""))
			return false;
		text += word.len + spaces;
	}
	return set_text(route, "%s%s", *route, text);
}

bool
respell_and_set(struct serve *serve, const char *name, const char *typed)
{
	char *value = NULL;
	bool good = strcmp(name, "route") == 0
	                    ? respell_route(typed, &value)
	                    : set_text(&value, "%s", typed) && respell_setting(name, &value);

	good = good && serve_set_once(serve, name, value);
	free(value);
	return good;
}
