/* idem report: what the access log says about duplicates, and how to switch the guard on. */
#include <unistd.h>

#include "admin/values.h"
#include "io/message.h"
#include "io/secrets.h"
#include "report/report.h"
#include "runner/command.h"

static struct {
	struct words files, observed;
	uint64_t window_ms;
	bool json, html, nginx;
} options = {.window_ms = 60000};

static void
take_argument(const char *text, struct argp_state *state)
{
	if (secrets_are_in(text))
		argp_error(state,
		           "the report would print a secret of this command: use --store-file or --set-file");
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
check(const struct arguments *arguments, struct argp_state *state)
{
	(void)arguments;
	if (options.json && options.html)
		argp_error(state, "give either --json or --html");
	if (options.observed.count == 1)
		argp_error(state, "after --, give the whole command, such as: idem serve --upstream URL");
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
	if (!report_read(report, &options.files))
		return EXIT_NO;
	if (report->lines == report->skipped) {
		for (size_t i = 0; i < report->warnings.count; i++)
			say("%s", report->warnings.all[i]);
		say("found no request in %s: the report needs the standard output of \"idem serve "
		    "--log-format json\", or the JSON log_format of docs/operate.md, plain or as gzip",
		    count_of(report->lines, "line"));
		return EXIT_NO;
	}
	report_advise(report, &options.observed, options.nginx);
	if (options.json)
		return report_print_json(report) ? EXIT_DONE : EXIT_NO;
	report_print(report, options.html, options.nginx);
	return EXIT_DONE;
}

const struct command command_report = {
	.name = "report",
	.summary = "find duplicates in a log, and recommend options",
	.usage = "[FILE...] [-- COMMAND]",
	.help = "Reads the JSON logs of gateways from files or standard input, plain or as gzip. Shows "
		"duplicates and refusals by route and client, and ends with the options that would have "
		"refused none of that traffic, unless a warning says why. Given the COMMAND that you "
		"observed with, it prints the whole new command.\v"
		"Exits with 1 if a file cannot be read, or no line is a request.\n\n"
		"Examples:\n"
		"  idem report idem.log -- idem serve --upstream http://127.0.0.1:9000\n"
		"  docker compose logs | idem report --html > report.html",
	.options = {{"window", 0, "TIME", "Equal requests within TIME are probable duplicates (default: 60s)",
                     .take = take_window},
                    {"nginx", 0, NULL, "Recommend directives instead of options", .flag = &options.nginx},
                    {"json", 0, NULL, "Print JSON", .flag = &options.json},
                    {"html", 0, NULL, "Print a self-contained page with plots", .flag = &options.html}},
	.take_argument = take_argument,
	.check = check,
	.run = run,
};
