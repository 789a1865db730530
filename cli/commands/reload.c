/* idem reload: makes the running gateway reload its file, and prints the result. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "io/message.h"
#include "runner/command.h"
#include "serve/control.h"

static struct {
	const char *config;
	bool yes, dry_run;
} options;

static void
take_file(const char *text, struct argp_state *state)
{
	if (options.config != NULL)
		argp_error(state, "give only one file");
	options.config = text;
}

static void
print_comparison(const struct comparison *comparison)
{
	for (size_t i = 0; i < comparison->removed.count; i++)
		(void)printf("- %s\n", comparison->removed.all[i]);
	for (size_t i = 0; i < comparison->added.count; i++)
		(void)printf("+ %s\n", comparison->added.all[i]);
	if (comparison->removed.count + comparison->added.count == 0)
		(void)puts("No line has changed.");
}

/*
 * Sends the request and prints the answer.  If the gateway does not answer, returns false after printing the
 * reason.
 */
static bool
ask(const char *dir, enum control_request request, bool prints_lines, enum control_result *ret_result)
{
	struct control_answer answer;
	const struct comparison *comparison = &answer.comparison;
	bool good = control_ask(dir, request, &answer);

	if (!good)
		say("the gateway has not answered: %s; see its log to learn whether it has reloaded",
		    errno == EAGAIN ? "timed out" : strerror(errno));
	if (good && prints_lines &&
	    (answer.result != CONTROL_INVALID || comparison->removed.count + comparison->added.count > 0))
		print_comparison(comparison);
	(void)fflush(stdout);
	for (size_t i = 0; i < answer.messages.count; i++)
		(void)fprintf(stderr, "%s\n", answer.messages.all[i]);
	for (size_t i = 0; good && answer.result == CONTROL_RISKY && i < comparison->risks.count; i++)
		say("with this change, %s: %s", comparison->risks.all[i], comparison->cures.all[i]);
	if (good)
		*ret_result = answer.result;
	control_free_answer(&answer);
	return good;
}

static int
reload_one(const char *dir)
{
	enum control_request request = options.dry_run ? CONTROL_TRY
	                               : options.yes   ? CONTROL_FORCE
	                                               : CONTROL_RELOAD;
	enum control_result result;

	if (!ask(dir, request, true, &result))
		return EXIT_STORE;
	if (result == CONTROL_RISKY && !options.dry_run) {
		if (isatty(STDIN_FILENO) == 0)
			say("nothing was reloaded; to reload despite the risk, pass --yes");
		else if (agreed(false, "Reload all the same?") && !ask(dir, CONTROL_CONFIRM, false, &result))
			return EXIT_STORE;
		if (result == CONTROL_RISKY)
			say("correct the file now, because a restart or a SIGHUP would load it despite the "
			    "risk");
	}
	if (result == CONTROL_DONE && !options.dry_run)
		(void)puts("The gateway has reloaded.");
	return result == CONTROL_DONE ? EXIT_DONE : result == CONTROL_RISKY ? EXIT_NO : EXIT_USAGE;
}

static int
reload_all(const struct words *dirs, const char *config)
{
	int code = EXIT_DONE;

	if (dirs->count == 0) {
		say("no gateway is running%s%s: run this as the user of \"idem serve\", and with its TMPDIR",
		    config != NULL ? " with " : "", config != NULL ? config : "");
		return EXIT_STORE;
	}
	if (config == NULL && dirs->count > 1) {
		say("%zu gateways are running: name the file of the one to reload, or send it SIGHUP",
		    dirs->count);
		return EXIT_USAGE;
	}
	for (size_t i = 0; i < dirs->count; i++) {
		int own = reload_one(dirs->all[i]);

		code = own > code ? own : code;
	}
	return code;
}

static int
run(struct context *context)
{
	const char *config = options.config != NULL ? options.config : serve_find_config();
	struct words dirs = {0};
	int code;

	(void)context;
	if (config != NULL && access(config, F_OK) == -1) {
		say("%s: %s", config, strerror(errno));
		return EXIT_USAGE;
	}
	code = serve_list_running(CONTROL_SOCKET, config, &dirs) ? reload_all(&dirs, config) : EXIT_STORE;
	words_free(&dirs);
	return code;
}

const struct command command_reload = {
	.name = "reload",
	.summary = "apply a changed file to the running gateway",
	.usage = "[FILE]",
	.help = "Checks the config file of a running \"idem serve\", prints the changed lines, and applies "
		"them. Some changes would let retries be executed again, such as changing the line "
		"\"caller\". Others would make requests fail, such as a wrong password in \"store\" or a "
		"wrong port in \"upstream\". "
		"The command asks before it applies such a change. FILE defaults to ./idem.conf, "
		"or else to the file of your only running gateway.\v"
		"Exits with 0 once the new settings apply, 1 if you do not confirm, 2 if the file is invalid "
		"or the reload fails, and 3 if no gateway answers. With exit code 1 or 2, the gateway keeps "
		"its old settings, unless the error message says that the reload may still happen.\n\n"
		"Example:\n"
		"  idem reload /etc/idem/idem.conf",
	.options = {{"config", 'c', "FILE", "The same as the argument", .take = take_file},
                    {"dry-run", 'n', NULL, "Only check the file, and print the changed lines and their risks",
                     .flag = &options.dry_run},
                    {"yes", 'y', NULL,
                     "Reload even if retries would be executed again, or requests would fail",
                     .flag = &options.yes}},
	.take_argument = take_file,
	.run = run,
};
