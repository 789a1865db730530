/* idem init: what a store needs before its first request. */
#include <stdio.h>

#include <idem/condition.h>

#include "client/trial.h"
#include "init/init.h"
#include "io/message.h"
#include "runner/command.h"

static struct init_options options;

static void
prepare(const struct arguments *arguments, struct argp_state *state)
{
	if (options.single_statement && !options.print)
		argp_error(state, "--single-statement needs --print");
	if (options.single_statement && arguments->store.kind != NULL &&
	    !store_is(&arguments->store, "postgres"))
		argp_error(state, "--single-statement applies only to PostgreSQL stores");
}

static bool
key_file_is_good(const struct store_uri *uri)
{
	struct idem_keyring *keyring = NULL;
	bool good = client_read_keyring(uri, &keyring);

	idem_keyring_free(keyring);
	return good;
}

static void
note_eviction(void *data, enum idem_condition condition, uint64_t value)
{
	bool *may_evict = data;

	if (condition == IDEM_CONDITION_EVICTION)
		*may_evict = value == IDEM_EVICTION_POSSIBLE;
}

static bool
accepts_eviction(const struct store_uri *uri)
{
	return idem_uri_has_option(uri, "evicting", "warn") || idem_uri_has_option(uri, "evicting", "refuse");
}

/* A full store needs nothing that init could make, so that is no failure. */
static int
try_store(const char *success)
{
	char why[TRIAL_WHY_MAX];
	struct client client;
	bool may_evict = false;
	int rc;

	(void)fflush(stdout); /* what was made comes before a complaint */
	if (!client_open(&client, options.uri, options.timeout_ms))
		return EXIT_STORE;
	/* This fails only for a local store, which evicts nothing. */
	(void)(idem_store_observe(client.store, note_eviction, &may_evict) == IDEM_OK);
	rc = trial_run(&client, why);
	client_close(&client);
	if (may_evict && !accepts_eviction(options.uri)) {
		say("this Redis can evict keys, and their requests would run again: set its maxmemory-policy "
		    "to noeviction; if you cannot, add evicting=refuse to the URI, or evicting=warn for a "
		    "cache that is always full");
		return EXIT_STORE;
	}
	if (rc == IDEM_OK)
		(void)fputs(success, stdout);
	else
		say("%s%s", rc == IDEM_E_FULL ? "the store cannot be checked: " : "", why);
	return rc == IDEM_OK || rc == IDEM_E_FULL ? EXIT_DONE : EXIT_STORE;
}

static void
complain(const struct init_options *unused, const char *sentence)
{
	(void)unused;
	say("%s", sentence);
}

static int
run(struct context *context)
{
	const struct store_uri *uri = &context->arguments.store;
	int code;

	if (!has_valid_store(&context->arguments) || !key_file_is_good(uri))
		return EXIT_STORE;
	options.uri = uri;
	options.out = stdout;
	options.complain = complain;
	options.timeout_ms = context->arguments.timeout_ms;
	if (uri->kind->in_region) {
		(void)printf("nothing to create: nginx creates a %s store when it starts\n", uri->kind->name);
		return EXIT_DONE;
	}
	if (store_is(uri, "lmdb"))
		code = init_lmdb(&options);
	else if (store_is(uri, "postgres"))
		code = init_postgres(&options);
	else if (store_is(uri, "redis") && options.print)
		code = init_redis_print(&options);
	else
		return options.print ? EXIT_DONE : try_store("nothing to create: the store works\n");
	return code == EXIT_DONE && !options.print ? try_store("") : code;
}

const struct command command_init = {
	.name = "init",
	.summary = "create and test a store",
	.usage = "[STORE]",
	.help = "Creates a PostgreSQL schema or an LMDB directory, and tests the store with a temporary key. "
		"Redis and memory stores need no setup. An existing store keeps its keys.\v"
		"Exits with 1 if an existing schema or directory is incompatible, and 3 if the store cannot "
		"be used, or if Redis can evict keys and the URI lacks the option evicting.\n\n"
		"Example:\n  idem init postgres://admin@db1.example/app --role gateway",
	.options = {{"role", 0, "ROLE",
                     "Grant access to the gateways' PostgreSQL role, Redis user or (for LMDB) system user",
                     .text = &options.role},
                    {"service", 0, "ROLE", "Let this PostgreSQL role call idem.finish()",
                     .text = &options.service},
                    {"upgrade", 0, NULL,
                     "Upgrade an older PostgreSQL schema. This cannot be undone: if it has version 2, add "
                     "--print to see first what your API must change",
                     .flag = &options.upgrade},
                    {"print", 0, NULL, "Only print the SQL or the Redis ACL command", .flag = &options.print},
                    {"single-statement", 0, NULL,
                     "With --print, write the SQL as one statement without COMMIT, for a migration tool",
                     .flag = &options.single_statement}},
	.groups = {&store_place_argp},
	.prepare = prepare,
	.run = run,
};
