/* How a command describes itself, and the runner that does what all commands share. */
#ifndef IDEM_CLI_COMMAND_H
#define IDEM_CLI_COMMAND_H

#include "runner/arguments.h"

#define OPTIONS_MAX 10
#define GROUPS_MAX 3

/* One run of a command. */
struct context {
	struct arguments arguments; /* must be first, so that state->input is also the context */
	struct idem_id id;          /* the id of KEY, if the command uses key_argp */
	struct client client;       /* open if the command has opens_store */
	const struct command *command;
	int argc;
	char **argv;
	int quoted; /* how many arguments follow "--" */
};

/* An option of a command.  Set exactly one of the members flag, text and take. */
struct command_option {
	const char *name;
	char letter;       /* 0: none */
	const char *value; /* its name in --help; NULL for a flag */
	const char *help;
	bool *flag;
	const char **text;
	void (*take)(const char *text, struct argp_state *state);
};

struct command {
	const char *name, *summary; /* for idem --help */
	const char *usage, *help;   /* what follows \v in help is printed below the options */
	const char *short_help;     /* for -h; NULL: it prints what --help does */
	struct command_option options[OPTIONS_MAX];
	const struct argp *groups[GROUPS_MAX]; /* shared options from arguments.h */
	/* If set, returns an option group to use instead of "groups".  That group's parser gets own_input. */
	const struct argp *(*own_group)(char *const *argv);
	void *own_input;
	bool opens_store;

	/* Optional, and called in this order; they refuse with argp_error().  The store's URI is checked
	 * between check() and prepare(). */
	void (*take_argument)(const char *text, struct argp_state *state);
	void (*check)(const struct arguments *arguments, struct argp_state *state);
	void (*prepare)(const struct arguments *arguments, struct argp_state *state);

	int (*run)(struct context *context); /* returns the exit code */
};

/* Reads the arguments, opens the store, runs the command, and closes the store.  Returns the exit code. */
int command_run(const struct command *command, int argc, char **argv);
/*
 * Parses the arguments.  "idem serve" calls this again for each reload.  Returns false after printing the
 * reason.
 */
bool command_parse(struct context *context);

/*
 * Reads KEY's cell, and returns the result of use().  If the cell is missing or cannot be read, prints the
 * reason and returns an exit code.
 */
int command_with_cell(struct context *context, bool want_payload,
                      int (*use)(struct context *context, const struct idem_cell *cell));
/*
 * Writes KEY's cell unless it has changed since "seen".  On success, prints the argument "done", such as
 * "forgotten".  Returns the exit code.
 */
int command_replace_cell(struct context *context, const struct idem_cell *seen, const struct idem_cell *write,
                         const char *done);

#endif
