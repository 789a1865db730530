/* idem forget: one key, as if it had never been. */
#include <stdio.h>

#include "commands/command.h"
#include "io/message.h"
#include "io/show.h"

enum { OPTION_RUNNING = 512 };

struct arguments {
	struct store_arguments store;
	struct key_arguments key;
	bool yes, running;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	(void)argument;
	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		state->child_inputs[1] = &arguments->key;
		return 0;
	case 'y':
		arguments->yes = true;
		return 0;
	case OPTION_RUNNING:
		arguments->running = true;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"yes", 'y', NULL, 0, "Do not ask", 0},
	{"even-running", OPTION_RUNNING, NULL, 0,
         "Also a key whose request is being executed: a retry is executed beside it, if it comes before that "
         "request renews its lease",
         0},
	{0},
};

static const struct argp_child children[] = {{&store_argp, 0, NULL, 0}, {&key_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"KEY",
	"Forgets a key, with the response that is recorded for it: the next request with it is executed, "
	"whatever was "
	"before.\vExits with 1 if there is no such key or it was not agreed, and 3 if the store cannot be "
	"used.",
	children,
	NULL,
	NULL,
};

static int
remove_cell(struct client *client, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};
	bool applied;
	int rc = client_swap(client, id, cell, &nothing, &applied);

	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return EXIT_STORE;
	}
	if (!applied) {
		say("it has changed meanwhile, and was not forgotten: look again");
		return EXIT_NO;
	}
	(void)puts("forgotten");
	return EXIT_DONE;
}

static int
forget(struct client *client, const struct arguments *arguments, const struct idem_id *id)
{
	struct idem_io io;
	struct idem_cell cell;
	int rc = client_look(client, id, false, &io);

	cell = io.seen;
	client_forget(client, &io);
	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return EXIT_STORE;
	}
	if (cell.state == IDEM_ABSENT) {
		say_no_such_key(&arguments->key);
		return EXIT_NO;
	}
	if (show_lease_left_ms(&cell) > 0 && !arguments->running) {
		say("its request is being executed: a retry would be executed beside it; say --even-running "
		    "if "
		    "that is what you want");
		return EXIT_NO;
	}
	if (!agreed(arguments->yes, "Forget this key, which is %s? The next request with it is executed.",
	            show_state(&cell)))
		return EXIT_NO;
	return remove_cell(client, id, &cell);
}

int
command_forget(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct client client;
	struct idem_id id;
	int code;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0 || !key_id(&arguments.key, &id))
		return EXIT_USAGE;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	code = forget(&client, &arguments, &id);
	client_close(&client);
	return code;
}
