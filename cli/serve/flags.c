/* The settings of idem serve as flags of the command line. */
#include <argp.h>
#include <errno.h>
#include <string.h>

#include "serve/serve.h"

enum { SETTING_KEY = 1024, PLAIN_KEY = 2048, OTHER_FLAGS_MAX = 128 };

static const char *const headings[] = {[HELP_BASICS] = "Basics:",
                                       [HELP_CALLERS] = "Callers:",
                                       [HELP_BACKEND] = "Backend:",
                                       [HELP_TLS] = "TLS for clients:",
                                       [HELP_PROCESS] = "Operation:"};

static int
key_of(const struct setting *setting)
{
	return setting->letter != 0 ? setting->letter : SETTING_KEY + (int)(setting - serve_settings);
}

static bool
take_option(struct serve *serve, const struct setting *setting, const char *text)
{
	const char *before = setting->arity == ONE ? *(char **)serve_member(serve, setting) : NULL;

	return (before == NULL || strcmp(before, text) == 0 ||
	        words_add(&serve->notes, "--%s is given more than once, and only its last value is used",
	                  setting->name)) &&
	       serve_set(serve, setting, text);
}

/* A switch alone means "on".  argp finds an optional value only after "=", but "--observe off" is valid too.
 */
static const char *
take_switch_value(struct argp_state *state)
{
	return state->next < state->argc && state->argv[state->next][0] != '-' ? state->argv[state->next++]
	                                                                       : "on";
}

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	if (key >= PLAIN_KEY && key < PLAIN_KEY + PLAIN_SETTINGS_MAX)
		return serve_set_once(state->input, serve_plain_settings()[key - PLAIN_KEY], argument)
		               ? 0
		               : EINVAL;
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++)
		if (key_of(setting) == key) {
			const char *text = argument != NULL ? argument : take_switch_value(state);

			return take_option(state->input, setting, text) ? 0 : EINVAL;
		}
	return ARGP_ERR_UNKNOWN;
}

static struct argp_option
describe(const struct setting *setting, int flags)
{
	if (strcmp(setting->value, "on|off") == 0)
		flags |= OPTION_ARG_OPTIONAL;
	return (struct argp_option){setting->name, key_of(setting), setting->value,
	                            flags,         setting->help,   setting->paragraph};
}

static bool
is_given(const char *name, char *const *argv)
{
	for (; *argv != NULL; argv++)
		if (strncmp(*argv, "--", 2) == 0 && is_listed(name, *argv + 2, strcspn(*argv + 2, "=")))
			return true;
	return false;
}

const struct argp *
serve_argp(char *const *argv, const char *shown)
{
	static struct argp_option options[OTHER_FLAGS_MAX + PLAIN_SETTINGS_MAX];
	static const struct argp argp = {.options = options, .parser = parse};
	const char *const *plain = serve_plain_settings();
	struct argp_option *next = options;

	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		bool is_shown = shown == NULL || is_listed(shown, setting->name, strlen(setting->name));

		*next++ = describe(setting, is_shown ? 0 : OPTION_HIDDEN);
	}
	/*
	 * A plain setting, such as --ttl, is registered as a flag only if argv spells it out in full.  So
	 * adding a setting never makes an abbreviation ambiguous.
	 */
	for (int i = 0; plain[i] != NULL; i++)
		if (is_given(plain[i], argv))
			*next++ = (struct argp_option){plain[i],      PLAIN_KEY + i, "VALUE",
			                               OPTION_HIDDEN, NULL,          0};
	for (int group = HELP_BASICS; shown == NULL && group <= HELP_PROCESS; group++)
		*next++ = (struct argp_option){.doc = headings[group], .group = group};
	*next = (struct argp_option){0};
	return &argp;
}
