/* idem defaults: prints what a level changes, as directives. */
#include "http/defaults.h"

#include <stdio.h>
#include <string.h>

#include "runner/command.h"

static enum idem_level level;

static void
take_level(const char *text, struct argp_state *state)
{
	if (level != IDEM_LEVEL_OFF)
		argp_error(state, "give only one LEVEL");
	if (!idem_level_parse(text, &level) || level == IDEM_LEVEL_OFF)
		argp_error(state, "unknown level \"%s\"; the levels are " IDEM_LEVEL_LIST, text);
}

static bool
is_printed(const struct idem_default *row)
{
	return row->level != IDEM_LEVEL_OFF && row->level <= level && (row->hosts & IDEM_HOST_MODULE) != 0 &&
	       row->value == idem_default_find(IDEM_HOST_MODULE, level, row->name);
}

static int
run(struct context *context)
{
	size_t width = 0;

	(void)context;
	/*
	 * Default to 0.4 instead of the newest level.  A script may write this output into a configuration,
	 * and an upgrade must not change that configuration's level.
	 */
	if (level == IDEM_LEVEL_OFF)
		level = IDEM_LEVEL_0_4;
	for (const struct idem_default *row = idem_defaults; row->name != NULL; row++)
		if (is_printed(row) && strlen(row->name) > width)
			width = strlen(row->name);
	(void)printf("# The defaults of level %s\n", idem_level_names[level]);
	if (strcmp(idem_level_names[level], IDEM_NEWEST_LEVEL) != 0)
		(void)puts("# \"idem defaults " IDEM_NEWEST_LEVEL "\" prints the recommended level.");
	for (const struct idem_default *row = idem_defaults; row->name != NULL; row++)
		if (is_printed(row))
			(void)printf("\n# %s\nidempotency_%-*s %s;\n", row->reason, (int)width, row->name,
			             row->value);
	return EXIT_DONE;
}

const struct command command_defaults = {
	.name = "defaults",
	.summary = "print a release's recommended defaults as nginx directives",
	.usage = "[LEVEL]",
	.help = "Prints a set of default settings as nginx directives. Each set is called a level, and the "
		"line \"defaults LEVEL\" in idem.conf selects one. Contracts and your own settings override "
		"these defaults. If you omit LEVEL, the command prints 0.4. The recommended level "
		"is " IDEM_NEWEST_LEVEL "."
		"\vExample:\n  idem defaults " IDEM_NEWEST_LEVEL,
	.take_argument = take_level,
	.run = run,
};
