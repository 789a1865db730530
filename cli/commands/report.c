/* idem report: finds duplicates in the access log, and recommends settings for switching the guard on. */
#include <sys/stat.h>
#include <unistd.h>

#include "admin/values.h"
#include "io/message.h"
#include "io/secrets.h"
#include "report/report.h"
#include "runner/command.h"

static struct {
	struct words files, observed, accepted;
	uint64_t window_ms, since_ms;
	const char *config, *new_config;
	bool json, html, nginx;
} options = {.window_ms = 60000};

static void
take_argument(const char *text, struct argp_state *state)
{
	if (secrets_are_in(text))
		argp_error(state, "an argument contains a secret, which the report would print: use "
		                  "--store-file or --set-file");
	ADD(state->argc - state->next < ((struct context *)state->input)->quoted ? &options.observed
	                                                                         : &options.files,
	    "%s", text);
}

static void
take_window(const char *text, struct argp_state *state)
{
	if (!idem_read_time(text, &options.window_ms) || options.window_ms < 1000 ||
	    options.window_ms > 86400000)
		argp_error(state, "--window: \"%s\" is not a time from 1s to 1d", text);
}

static void
take_accept(const char *text, struct argp_state *state)
{
	if (text[0] == '\0' || text[strspn(text, "abcdefghijklmnopqrstuvwxyz-,")] != '\0')
		argp_error(state, "--accept: \"%s\" is not the code of a decision, such as timeout", text);
	for (size_t len; *text != '\0'; text += len + (text[len] == ',')) {
		len = strcspn(text, ",");
		ADD(&options.accepted, "%.*s", (int)len, text);
	}
}

static void
take_since(const char *text, struct argp_state *state)
{
	if (!idem_read_moment(text, &options.since_ms) || options.since_ms / 1000 > UINT32_MAX)
		argp_error(state,
		           "--since: \"%s\" is neither a date such as 2026-03-01T14:05:09Z nor a time ago "
		           "such as 2h",
		           text);
}

/* Tells whether standard input may hold a log, which a terminal or /dev/null cannot. */
static bool
has_input(void)
{
	struct stat input;

	return fstat(STDIN_FILENO, &input) == 0 && !S_ISCHR(input.st_mode);
}

static bool
is_config(const char *path)
{
	const char *extension = strrchr(path, '.');

	return extension != NULL && is(extension, ".conf") && serve_is_config(path);
}

static void
take_log_of(const char *config, struct argp_state *state)
{
	struct serve gateway = {0};

	if (!serve_load(&gateway, config))
		argp_failure(state, EXIT_USAGE, 0, "cannot take the log from %s", config);
	else if (gateway.log_file != NULL)
		ADD(&options.files, "%s", gateway.log_file);
	else if (!has_input())
		argp_error(state, "%s has no line \"log-file\", so name the gateway's log, or pipe it in",
		           config);
	serve_free(&gateway);
}

/*
 * Tells whether standard input is empty, as the pipe from a script or cron often is.  Blocks until the first
 * byte or the end of the input arrives.
 */
static bool
has_empty_input(void)
{
	int first = getc(stdin);

	if (first == EOF)
		return !ferror(stdin);
	(void)ungetc(first, stdin);
	return false;
}

/*
 * When standard input is empty, reads the file that the configuration's line "log-file" names.  If there is
 * no such file, the report later says that its input is empty.
 */
static void
replace_empty_input(void)
{
	const char *config = serve_find_config();
	struct serve gateway = {0};

	if (config != NULL && serve_load(&gateway, config) && gateway.log_file != NULL) {
		say("standard input is empty, so the report reads the log-file of %s", config);
		options.config = config;
		ADD(&options.files, "%s", gateway.log_file);
	}
	serve_free(&gateway);
}

static void
check(const struct arguments *arguments, struct argp_state *state)
{
	(void)arguments;
	if (options.json && options.html)
		argp_error(state, "give either --json or --html");
	if (options.nginx && options.new_config != NULL)
		argp_error(state, "--write-config writes a file for idem serve, so leave out --nginx");
	if (options.observed.count == 1)
		argp_error(state, "after --, give the whole command, such as: idem serve --upstream URL");
	if (options.files.count == 1 && options.config == NULL && is_config(options.files.all[0])) {
		options.config = pool_printf("%s", options.files.all[0]);
		words_free(&options.files);
	}
	if (options.files.count == 0 && options.config == NULL && !has_input())
		options.config = serve_find_config();
	if (options.files.count == 0 && options.config != NULL)
		take_log_of(options.config, state);
	else if (options.files.count == 0 && has_input() && has_empty_input())
		replace_empty_input();
	if (options.files.count == 0 && isatty(STDIN_FILENO))
		argp_error(state, "name a log of \"idem serve --log-format json\", or pipe it in");
	if (options.files.count == 0)
		ADD(&options.files, "-");
}

static int
run(struct context *context)
{
	struct report *report = pool_alloc(sizeof *report);

	(void)context;
	report->window_s = (uint32_t)(options.window_ms / 1000);
	report->period_s = 1;
	report->since = (uint32_t)(options.since_ms / 1000);
	report->for_nginx = options.nginx;
	report->accepted = options.accepted;
	report->given = options.observed;
	report->given_file = options.config;
	if (!report_read(report, &options.files))
		return EXIT_NO;
	report_forget_requests(); /* the advice and the output need memory of their own */
	for (size_t i = 0; (report->failed || report->history.newest == NULL) && i < report->unread.count;
	     i++)
		say("%s", report->unread.all[i]);
	if (report->history.newest == NULL) {
		if (report->earlier > 0)
			say("all requests are older than --since");
		else if (!report->failed && report->lines == 0)
			say("found no request, because the log is empty: let requests pass through a gateway "
			    "that has --log-format json");
		else if (!report->failed)
			say("found no request in %s: the report needs the standard output of \"idem serve "
			    "--log-format json\", or the JSON log_format of docs/operate/troubleshooting.md, "
			    "plain or as "
			    "gzip",
			    count_of(report->lines, "line"));
		return EXIT_NO;
	}
	report_advise(report);
	if (options.json)
		report->failed |= !report_print_json(report);
	else
		report_print(report, options.html);
	if (options.new_config != NULL &&
	    (fflush(stdout) != 0 || !report_write_config(report, options.new_config)))
		return EXIT_NO;
	return report->failed ? EXIT_NO : EXIT_DONE;
}

const struct command command_report = {
	.name = "report",
	.summary = "find duplicates in a log, and recommend options",
	.usage = "[FILE...] [-- COMMAND]",
	.help = "Reads the JSON logs of gateways from files or standard input, plain or as gzip. Says "
		"whether you are ready to switch the guard on, or which problems remain. Shows double "
		"executions and refusals by route and client, and the settings to change. If the log lacks "
		"the gateway's settings, add its command line at the end: \"idem report LOG -- idem serve "
		"OPTIONS\".\v"
		"Exits with 1 if a file cannot be read or written, or no line is a request. A report that "
		"says \"Not ready\" still exits with 0, so a script must read \"ready\" from --json.\n\n"
		"Examples:\n"
		"  idem report --config idem.conf\n"
		"  idem report idem.log\n"
		"  idem report idem.log --write-config idem.conf\n"
		"  docker compose logs | idem report --html > report.html",
	.options = {{"window", 0, "TIME", "Equal requests within TIME are probable duplicates (default: 60s)",
                     .take = take_window},
                    {"accept", 0, "CODE",
                     "Accept the finding CODE without a change, so that it no longer blocks the verdict "
                     "\"Ready\". Can be repeated",
                     .take = take_accept},
                    {"since", 0, "TIME", "Leave out the lines before TIME: a date, or a time ago such as 2h",
                     .take = take_since},
                    {"write-config", 0, "FILE",
                     "Also write the recommendation to a new configuration FILE for idem serve",
                     .text = &options.new_config},
                    {"config", 'c', "FILE",
                     "Read the gateway's settings from FILE (default: ./idem.conf, or the file that the log "
                     "names). If you give no log, read the \"log-file\" of those settings",
                     .text = &options.config},
                    {"nginx", 0, NULL, "Recommend directives instead of options", .flag = &options.nginx},
                    {"json", 0, NULL, "Print JSON", .flag = &options.json},
                    {"html", 0, NULL, "Print a self-contained page with plots", .flag = &options.html}},
	.take_argument = take_argument,
	.check = check,
	.run = run,
};
