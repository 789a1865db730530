/* idem doctor: what is wrong with a store, or could be. */
#include <string.h>

#include "doctor/doctor.h"
#include "io/find_nginx.h"
#include "io/secrets.h"
#include "runner/command.h"

static struct {
	const char *nginx;
} options;

static void
check(const struct arguments *arguments, struct argp_state *state)
{
	if (arguments->uri == NULL || arguments->uri[0] == '\0')
		argp_error(state, "no store given: pass its URI or an nginx.conf, or set IDEM_STORE_URI");
}

static int
run(struct context *context)
{
	struct findings findings = {0};
	const char *what = context->arguments.uri;

	if (!secrets_filter(&stdout))
		return EXIT_NO;
	/* A URI has a scheme; a path that has a ":" too can be written as ./PATH. */
	if (what[0] == '/' || what[0] == '.' || strchr(what, ':') == NULL)
		doctor_nginx(&findings, options.nginx != NULL ? options.nginx : find_nginx(), what,
		             context->arguments.timeout_ms);
	else if (strncmp(what, "http://", 7) == 0 || strncmp(what, "https://", 8) == 0)
		doctor_status_page(&findings, what, context->arguments.timeout_ms);
	else if (context->arguments.store.kind == NULL)
		doctor_refused_uri(&findings, &context->arguments.fault);
	else
		doctor_store(&findings, &context->arguments.store, context->arguments.timeout_ms);
	if (findings.unusable > 0)
		return EXIT_STORE;
	return findings.problems > 0 ? EXIT_NO : EXIT_DONE;
}

const struct command command_doctor = {
	.name = "doctor",
	.summary = "check a store or a gateway for problems",
	.usage = "[STORE|FILE|URL]",
	.help = "Checks a store, or every store in an nginx.conf, and prints one line per finding with its "
		"fix. Given an nginx.conf or the http:// URL of a status page, it also reports the warnings "
		"of the running nginx. It claims, records, replays and deletes a test key, and changes "
		"nothing else.\v"
		"Exits with 0 if there is no problem, 1 if there is one, and 3 if a store cannot be "
		"used.\n\n"
		"Examples:\n"
		"  idem doctor redis://10.0.0.5\n"
		"  sudo idem doctor /etc/nginx/nginx.conf",
	.options = {{"nginx", 0, "PROGRAM",
                     "Read the configuration with PROGRAM (default: nginx from PATH or an sbin directory)",
                     .text = &options.nginx}},
	.groups = {&store_place_argp},
	.check = check,
	.run = run,
};
