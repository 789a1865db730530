/* idem init: what a store needs before its first request. */
#include <stdio.h>

#include "commands/command.h"
#include "init/init.h"

enum { OPTION_ROLE = 512, OPTION_SERVICE, OPTION_UPGRADE, OPTION_PRINT };

struct arguments {
	struct store_arguments store;
	struct init_options init;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		return 0;
	case OPTION_ROLE:
		arguments->init.role = argument;
		return 0;
	case OPTION_SERVICE:
		arguments->init.service = argument;
		return 0;
	case OPTION_UPGRADE:
		arguments->init.upgrade = true;
		return 0;
	case OPTION_PRINT:
		arguments->init.print = true;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"role", OPTION_ROLE, "ROLE", 0,
         "Who the gateways are: PostgreSQL's role, Redis' user, or the user of the machine to whom an LMDB "
         "store's files belong",
         0},
	{"service", OPTION_SERVICE, "ROLE", 0,
         "PostgreSQL's role of services that record their responses in their own transactions", 0},
	{"upgrade", OPTION_UPGRADE, NULL, 0,
         "Bring a schema of PostgreSQL of an older version up to date; an older Idem then uses it no more",
         0},
	{"print", OPTION_PRINT, NULL, 0,
         "Print what would be run, for somebody who may run it: SQL, or an ACL line", 0},
	{0},
};

static const struct argp_child children[] = {{&store_place_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE]",
	"Makes what a store needs: PostgreSQL's schema, an LMDB store's directory. Of a Redis store it tries "
	"whether its step can be carried out; a memory store needs nothing. What is there already stays as "
	"it "
	"is, but that each ROLE gets its rights.\vExits with 1 if something else is there, and 3 if the "
	"store "
	"cannot "
	"be used.",
	children,
	NULL,
	NULL,
};

static bool
key_file_is_good(const char *uri)
{
	struct idem_keyring *keyring = NULL;
	bool good = client_read_keyring(uri, &keyring);

	idem_keyring_free(keyring);
	return good;
}

int
command_init(int argc, char **argv)
{
	struct arguments arguments = {0};

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (!key_file_is_good(arguments.store.uri))
		return EXIT_STORE;
	arguments.init.uri = arguments.store.uri;
	arguments.init.timeout_ms = arguments.store.timeout_ms;
	switch (store_kind(arguments.store.uri)) {
	case STORE_LMDB:
		return init_lmdb(&arguments.init);
	case STORE_POSTGRES:
		return init_postgres(&arguments.init);
	case STORE_MEMORY:
		(void)puts("nothing is to be made: nginx makes a memory store when it starts");
		return EXIT_DONE;
	default:
		return init_redis(&arguments.init);
	}
}
