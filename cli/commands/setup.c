/* idem setup: asks about an API, checks the answers, and writes idem.conf. */
#include "setup/setup.h"

#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/message.h"
#include "io/secrets.h"
#include "runner/command.h"

static struct setup setup = {.file = CONFIG_FILE};

static void
take_argument(const char *url, struct argp_state *state)
{
	if (setup.serve.upstreams.count > 0)
		argp_error(state, "too many arguments: give one URL, and put a route or a caller in quotes");
	if (!serve_set_once(&setup.serve, "upstream", url))
		argp_error(state, "give the URL of your API, such as http://127.0.0.1:9000");
}

static bool
is_at(const char *url, const char *listener)
{
	static const char local[] = "127.0.0.1 localhost 0.0.0.0 *";
	struct serve_server server = serve_server_of(url);
	const char *colon = strrchr(listener, ':');

	if (strcmp(server.text, listener) == 0)
		return true;
	if (colon != NULL && is_listed(local, listener, (size_t)(colon - listener)))
		listener = colon + 1;
	return is_listed(local, server.host, strlen(server.host)) && strcmp(server.port, listener) == 0;
}

static void
check(const struct arguments *arguments, struct argp_state *state)
{
	const struct serve *serve = &setup.serve;

	(void)arguments;
	if (serve->upstreams.count == 0)
		argp_error(state, "give the URL of your API, such as http://127.0.0.1:9000");
	if (serve->scope != NULL || serve->token != NULL || serve->whoami != NULL)
		argp_error(state, "use --caller in the place of --scope, --token and --whoami");
	for (size_t i = 0; i < serve->listens.count; i++)
		if (is_at(serve->upstreams.all[0], serve->listens.all[i]))
			argp_error(state, "--listen is the API's own address: give the gateway another port");
	if (setup.no_check && setup.credential_file != NULL)
		argp_error(state, "with --no-check, the credential is not tried: give either --no-check or "
		                  "--credential-file");
	if (!setup.yes && (isatty(STDIN_FILENO) == 0 || isatty(STDOUT_FILENO) == 0))
		argp_error(state, "no terminal; pass --yes, and the answers as options");
}

static bool
can_create_file(void)
{
	struct stat st;

	if (lstat(setup.file, &st) == 0)
		say("%s exists, and is not overwritten: edit it, or name a new file with --config",
		    setup.file);
	else if (access(dirname(pool_printf("%s", setup.file)), W_OK | X_OK) == -1)
		say("cannot write %s: %s", setup.file, strerror(errno));
	else
		return true;
	return false;
}

static bool
can_start(const struct serve *written)
{
	struct findings findings = {.is_of_gateway = true};

	doctor_start(&findings, written);
	return findings.unusable == 0;
}

/* Shows the configuration's notes as warnings.  can_start() normally does that, but --no-check skips it. */
static void
show_notes(const struct serve *written)
{
	for (size_t i = 0; i < written->notes.count; i++)
		found_warning(&setup.findings, NULL, "%s", written->notes.all[i]);
}

static const char *
quote(const char *path)
{
	static char *word; /* until the next call */

	if (!set_shell_word(&word, "%s", path))
		exit(EXIT_NO);
	return word;
}

static bool
is_read_without_option(void)
{
	return strcmp(setup.file, CONFIG_FILE) == 0 && serve_has_safe_config() &&
	       getenv("IDEM_SERVE_CONFIG") == NULL && getenv("IDEM_SERVE_UPSTREAM") == NULL;
}

static void
print_next_steps(const struct serve *written)
{
	const char *address = written->listens.all[0];
	const char *log = strchr(setup.file, '/') != NULL ? written->log_file : setup.serve.log_file;

	(void)printf("\nClients connect to %s%s. The status page is http://%s/.\n",
	             strchr(address, ':') == NULL ? "port " : "", address, written->status);
	if (written->store_name != NULL)
		(void)printf("Keys are kept in %s, if this user starts the gateway.\n",
		             PUBLIC_ADDRESS(written->store));
	if (setup.serve.observe != NULL)
		(void)printf("Idem only observes. After some days of traffic, run: idem report %s\n"
		             "If this replaces a gateway that guards, write \"observe off\" now, or retries "
		             "run again.\n",
		             quote(log));
	if (setup.serve.trusted.count > 0)
		(void)puts("For restarts without errors behind a balancer, add drain-delay: see "
		           "docs/gateway.md.");
	setup_show_recipes(&setup);
	setup_warn_of_ports(&setup);
	(void)puts("\nNow start the gateway:\n");
	if (is_read_without_option())
		(void)puts("  idem serve");
	else
		(void)printf("  idem serve --config %s\n", quote(setup.file));
}

/*
 * Checks the file that was written.  An invalid file is kept, because it holds the user's answers, and the
 * error message says which line to correct.
 */
static int
try_file(void)
{
	struct serve written = {0};
	bool good = serve_load(&written, setup.file) && serve_complete(&written) &&
	            (setup.no_check || can_start(&written));

	if (good && setup.no_check)
		show_notes(&written);
	if (good) {
		destination_show(&setup.findings, &written);
		setup_warn_of_prefix(&setup);
		print_next_steps(&written);
	} else {
		say("correct the error above, and then run \"idem serve --config %s\"", quote(setup.file));
	}
	serve_free(&written);
	return good ? EXIT_DONE : EXIT_USAGE;
}

static int
run(struct context *context)
{
	(void)context;
	if (!secrets_filter(&stdout) || !can_create_file())
		return EXIT_NO;
	setup.url = pool_printf("%s", setup.serve.upstreams.all[0]);
	serve_say_notes(&setup.serve);
	if (!setup_ask(&setup)) {
		say("nothing was written; --no-check writes the file without these checks");
		return EXIT_STORE;
	}
	return setup_write(&setup) ? try_file() : EXIT_NO;
}

static const struct argp *
get_flags(char *const *argv)
{
	return serve_argp(argv, "caller trusted-proxy store route observe");
}

const struct command command_setup = {
	.name = "setup",
	.summary = "ask about an API, and write idem.conf",
	.usage = "URL",
	.help = "Asks five questions about the API at URL, checks the answers, and writes idem.conf for "
		"\"idem serve\". It sends only GET and HEAD, stores no caller's credential, and overwrites "
		"no file. If you give an answer as an option, such as --caller, it skips that question.\v"
		"You can also pass any option of \"idem serve\", which becomes a line of idem.conf. Exits "
		"with 1 if the file exists, 2 if a setting is invalid, and 3 if the API, the caller or the "
		"store fails its check.\n\n"
		"Examples:\n"
		"  idem setup http://127.0.0.1:9000\n"
		"  idem setup http://api:9000 --yes --caller 'header X-Api-Key'",
	.options = {{"yes", 'y', NULL,
                     "Ask no questions. The gateway will only observe, unless you pass "
                     "--observe=off",
                     .flag = &setup.yes},
                    {"credential-file", 0, "FILE",
                     "Read a user's API key, token or headers from FILE (\"-\" for standard input), and show "
                     "which caller Idem recognizes",
                     .text = &setup.credential_file},
                    {"config", 'c', "FILE", "Write FILE (default: idem.conf)", .text = &setup.file},
                    {"host", 0, "NAME",
                     "Send this Host header in the checks, if the API accepts only its "
                     "public name",
                     .text = &setup.host},
                    {"no-check", 0, NULL,
                     "Do not test the answers, for example if the file is for "
                     "another machine",
                     .flag = &setup.no_check}},
	.own_group = get_flags,
	.own_input = &setup.serve,
	.take_argument = take_argument,
	.check = check,
	.run = run,
};
