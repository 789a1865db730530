/* The idem command: runs a gateway, looks into a store, and mends what only people can decide. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/secrets.h"
#include "runner/command.h"

/* Each is a file in commands/. */
extern const struct command command_get, command_list, command_stats, command_resolve, command_forget,
	command_purge, command_doctor, command_init, command_copy, command_verify, command_key, command_serve,
	command_health, command_fetch_jwks, command_contract;

static const struct command *const commands[] = {
	&command_get,    &command_list,       &command_stats,    &command_resolve,
	&command_forget, &command_purge,      &command_doctor,   &command_init,
	&command_copy,   &command_verify,     &command_key,      &command_serve,
	&command_health, &command_fetch_jwks, &command_contract, NULL,
};

static void
help(FILE *out)
{
	(void)fputs("Usage: idem COMMAND [OPTION...]\n"
	            "Makes an HTTP API idempotent, looks into its store, and mends what only people can "
	            "decide.\n\n",
	            out);
	for (size_t i = 0; commands[i] != NULL; i++)
		(void)fprintf(out, "  %-11s %s\n", commands[i]->name, commands[i]->summary);
	(void)fputs("\n\"idem COMMAND --help\" says what a command takes. Exit codes: 0 done, 1 the answer "
	            "is no,\n"
	            "2 wrong arguments, 3 the store cannot be used.\n",
	            out);
}

static int
run(const char *name, int argc, char **argv)
{
	char whole[32];

	for (size_t i = 0; commands[i] != NULL; i++)
		if (strcmp(commands[i]->name, name) == 0) {
			(void)snprintf(whole, sizeof whole, "idem %s", name);
			argv[0] = whole;
			return command_run(commands[i], argc, argv);
		}
	say("\"%s\": there is no such command; \"idem --help\" lists them", name);
	return EXIT_USAGE;
}

/* What was printed is out, or the command has failed: a disk may be full, a reader may have gone. */
static int
finish(int code)
{
	if (fflush(stdout) == 0 && ferror(stdout) == 0)
		return code;
	say("standard output cannot be written");
	return code != EXIT_DONE ? code : EXIT_NO;
}

int
main(int argc, char **argv)
{
	const char *uri = getenv("IDEM_STORE_URI");

	if (!secrets_take_arguments(argv) || (uri != NULL && !secrets_remember(uri)) ||
	    !secrets_filter(&stderr))
		return EXIT_NO;
	argp_err_exit_status = EXIT_USAGE;
	if (argc < 2) {
		help(stderr);
		return EXIT_USAGE;
	}
	if (argc == 3 && strcmp(argv[1], "help") == 0)
		return finish(run(argv[2], 2, (char *[]){argv[1], (char[]){"--help"}, NULL}));
	if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "help") == 0) {
		help(stdout);
		return finish(EXIT_DONE);
	}
	if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-V") == 0) {
		(void)puts("idem " IDEM_VERSION);
		return finish(EXIT_DONE);
	}
	return finish(run(argv[1], argc - 1, argv + 1));
}
