/* How a command describes itself, and the runner that does what all commands share. */
#ifndef IDEM_CLI_COMMAND_H
#define IDEM_CLI_COMMAND_H

#include "runner/arguments.h"

#define OPTIONS_MAX 10
#define GROUPS_MAX 3

/* One run of a command. */
struct context {
	struct arguments arguments; /* first: state->input points to both */
	struct idem_id id;          /* of KEY, with key_argp */
	struct client client;       /* with opens_store */
	const struct command *command;
	int argc;
	char **argv;
	int quoted; /* how many arguments follow "--" */
};

/* It has one of flag, text and take. */
struct command_option {
	const char *name;
	char letter;       /* 0: none */
	const char *value; /* its name in --help; NULL for a flag */
	const char *help;  /* NULL: a hidden abbreviation, which a newer option has made ambiguous */
	bool *flag;
	const char **text;
	void (*take)(const char *text, struct argp_state *state);
};

struct command {
	const char *name, *summary; /* for idem --help */
	const char *usage, *help;   /* what follows \v in help is printed below the options */
	const char *short_help;     /* for -h; NULL: it prints what --help does */
	struct command_option options[OPTIONS_MAX];
	const struct argp *groups[GROUPS_MAX];              /* of arguments.h */
	const struct argp *(*own_group)(char *const *argv); /* or one of its own, with own_input */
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
/* Reads the arguments again.  False, said why. */
bool command_parse(struct context *context);

/* Returns what use() makes of KEY's cell; if there is none, says why and returns that exit code. */
int command_with_cell(struct context *context, bool want_payload,
                      int (*use)(struct context *context, const struct idem_cell *cell));
/* Writes KEY's cell unless it has changed, and prints done: "forgotten".  Returns the exit code. */
int command_replace_cell(struct context *context, const struct idem_cell *seen, const struct idem_cell *write,
                         const char *done);

#endif
