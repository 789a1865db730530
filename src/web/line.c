/* Reads a route's line: "METHOD[,METHOD] PATTERN [off | NAME=VALUE...]". */
#include "service.h"

#include <stdio.h>

#include "../formats/route.h"
#include "../formats/word.h"

#define EXAMPLE "\"POST,PUT /users/{id}/refunds\""

#define STATE_OUTCOME "let the handler send the header " IDEM_OUTCOME_FIELD
#define CHECK_KEY "check the key before idem_web_call_new()"

/* The settings of idem.conf that a program gives in another way. */
static const struct {
	const char *name, *advice;
	const char *for_web; /* NULL: the same advice */
} given_elsewhere[] = {
	{"ask", "set settings.ask", "store idem_web_id() with your work, and use \"idem resolve\""},
	{"correctable", "call idem_mhd_set_rules()", STATE_OUTCOME},
	{"hide_header", "set settings.hide_fields", "give hide-headers to idem_web_set()"},
	{"hide_headers", "set settings.hide_fields", "call idem_web_set()"},
	{"key_format", "set settings.key_rules", CHECK_KEY},
	{"key_length", "set settings.key_rules", CHECK_KEY},
	{"key_syntax", "set settings.key_rules", CHECK_KEY},
	{"label", "write labels=on, or set settings.label", "write labels=on or labels=off"},
	{"local_store", "call idem_mhd_set()", "call idem_web_set()"},
	{"methods", "write the methods before the path", NULL},
	{"outcome", STATE_OUTCOME, NULL},
	{"retryable", "call idem_mhd_set_rules()", STATE_OUTCOME},
	{"scope", "set settings.scope", "pass the user to idem_web_begin()"},
	{"unknown", "call idem_mhd_set_rules()", STATE_OUTCOME},
};

void
idem_service_replace_all(char *text, char from, char to)
{
	while ((text = strchr(text, from)) != NULL)
		*text = to;
}

bool
idem_service_refuse_line(struct idem_option_fault *fault, const char *name, const char *why)
{
	(void)snprintf(fault->name, sizeof fault->name, "%s", name);
	(void)snprintf(fault->why, sizeof fault->why, "%s", why);
	return false;
}

/*
 * Cuts the next word off *rest, and removes its quotes.  If the word is malformed, sets *fault and returns
 * NULL.
 */
static char *
take_word(char **rest, struct idem_option_fault *fault)
{
	char *text = *rest;
	struct idem_word word;
	const char *why = idem_word_measure(text, &word);

	if (why != NULL) {
		(void)idem_service_refuse_line(fault, "", why);
		return NULL;
	}
	*rest += word.len + strspn(text + word.len, " ");
	text[word.len] = '\0';
	(void)idem_word_take_quotes(text + word.value_at);
	return text;
}

/* Rewrites the methods before the path as a list in upper case, separated by single spaces. */
static bool
take_methods(struct route *route, char **rest, struct idem_option_fault *fault)
{
	char *path = route->text + strcspn(route->text, "/\"'"), *end = route->text, *others;

	if (*path == '\0' || path == route->text || path[-1] != ' ')
		return idem_service_refuse_line(fault, "",
		                                "give a method and then only a path, as in " EXAMPLE);
	path[-1] = '\0';
	for (char *method = strtok_r(route->text, " ,|", &others); method != NULL;
	     method = strtok_r(NULL, " ,|", &others)) {
		struct idem_bytes list = idem_bytes_of(IDEM_ROUTE_METHODS), known;

		do
			known = idem_bytes_split(&list, ' ');
		while (known.len > 0 && !is_same_name(known, idem_bytes_of(method)));
		if (known.len == 0)
			return idem_service_refuse_line(fault, "",
			                                "each method must be one of " IDEM_ROUTE_METHODS);
		if (end != route->text)
			*end++ = ' ';
		memcpy(end, known.data, known.len);
		end += known.len;
	}
	route->given.methods = (struct idem_bytes){route->text, (size_t)(end - route->text)};
	*rest = path;
	return end != route->text ||
	       idem_service_refuse_line(fault, "", "give a method before the path, as in " EXAMPLE);
}

static bool
take_pattern(struct route *route, char **rest, struct idem_option_fault *fault)
{
	const char *why;

	route->pattern = take_word(rest, fault);
	if (route->pattern == NULL)
		return false;
	why = route->pattern[0] == '/' ? idem_route_find_fault(route->pattern) : "it must begin with /";
	if (why != NULL)
		(void)snprintf(fault->why, sizeof fault->why, "the path can never match: %s", why);
	return why == NULL;
}

static bool
take_setting(struct route *route, char *word, struct idem_option_fault *fault)
{
	const struct idem_warning_set silenced = route->given.silenced;
	char *value = word, *name = strsep(&value, "=");

	if (value == NULL || *name == '\0')
		return idem_service_refuse_line(
			fault, "",
			"after the path, write either off or settings such as ttl=7d, "
			"and quote a value that has spaces");
	if (*value == '\0')
		return idem_service_refuse_line(fault, name, "needs a value directly after its \"=\"");
	if (strcmp(name, "caller") == 0) {
		route->shares_keys = true;
		return strcmp(value, "shared") == 0 ||
		       idem_service_refuse_line(
			       fault, name,
			       route->base.is_web
				       ? "must be \"shared\"; pass other callers to idem_web_begin()"
				       : "must be \"shared\"; name other callers with settings.scope");
	}
	(void)snprintf(fault->name, sizeof fault->name, "%s", name);
	idem_service_replace_all(name, '-', '_');
	for (size_t i = 0; i < sizeof given_elsewhere / sizeof *given_elsewhere; i++) {
		if (strcmp(name, given_elsewhere[i].name) == 0) {
			const char *for_web = route->base.is_web ? given_elsewhere[i].for_web : NULL;

			(void)snprintf(fault->why, sizeof fault->why, "is no setting of a route in C; %s",
			               for_web != NULL ? for_web : given_elsewhere[i].advice);
			return false;
		}
	}
	if (!idem_settings_set_on_route(&route->given, idem_bytes_of(name), idem_bytes_of(value),
	                                fault->why)) {
		/*
		 * the message may list the names of settings, and a route spells those with "-" instead of
		 * "_"
		 */
		idem_service_replace_all(fault->why, '_', '-');
		return false;
	}
	for (size_t i = 0; i < IDEM_WARN_COUNT; i++)
		route->given.silenced.has[i] |= silenced.has[i];
	return true;
}

bool
idem_service_read_line(struct route *route, struct idem_option_fault *fault)
{
	char *rest = NULL;

	fault->name[0] = '\0';
	/*
	 * Replace tabs and line breaks, which a line from a file can end with.  If they became part of the
	 * path, the real path would be unguarded.
	 */
	for (const char *space = "\t\r\n"; *space != '\0'; space++)
		idem_service_replace_all(route->text, *space, ' ');
	idem_settings_init(&route->given, IDEM_HOST_ADAPTER);
	if (!take_methods(route, &rest, fault) || !take_pattern(route, &rest, fault))
		return false;
	route->is_off = idem_bytes_is(idem_bytes_trim(idem_bytes_of(rest)), "off");
	while (!route->is_off && *rest != '\0') {
		char *word = take_word(&rest, fault);

		if (word == NULL || !take_setting(route, word, fault))
			return false;
	}
	return true;
}
