/* idem doctor: what is wrong with a store, or could be. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/command.h"
#include "doctor/doctor.h"

enum { OPTION_NGINX = 512 };

struct arguments {
	struct store_arguments store; /* or an nginx.conf */
	const char *nginx;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		return 0;
	case OPTION_NGINX:
		arguments->nginx = argument;
		return 0;
	case ARGP_KEY_END:
		if (arguments->store.uri == NULL || arguments->store.uri[0] == '\0')
			argp_error(state,
			           "which store? Give its URI or an nginx.conf, or set IDEM_STORE_URI");
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"nginx", OPTION_NGINX, "PROGRAM", 0, "Which nginx reads the configuration (nginx)", 0},
	{0},
};

static const struct argp_child children[] = {{&store_place_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE|FILE|URL]",
	"Looks for what is wrong with a store, or with each store of an nginx.conf, or could be: a line "
	"each, with "
	"the cure. Given an nginx.conf, or the http:// URL of a status page, it reports the scopes that the "
	"running nginx has warned of. A key is written to a store, and removed; nothing else is "
	"changed.\vExits with 0 if there "
	"is no "
	"problem, 1 if there is one, and 3 if a store cannot be used.",
	children,
	NULL,
	NULL,
};

void
doctor_store(struct findings *findings, const char *uri, uint64_t timeout_ms)
{
	static const struct {
		const char *begins;
		void (*look)(struct findings *findings, const char *uri, uint64_t timeout_ms);
	} kinds[] = {{"lmdb:", doctor_lmdb},
	             {"memory:", doctor_memory},
	             {"postgres://", doctor_postgres},
	             {"postgresql://", doctor_postgres}};

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		if (strncmp(uri, kinds[i].begins, strlen(kinds[i].begins)) == 0) {
			kinds[i].look(findings, uri, timeout_ms);
			return;
		}
	doctor_redis(findings, uri, timeout_ms); /* of what is none, the client says so */
}

int
command_doctor(int argc, char **argv)
{
	struct arguments arguments = {.nginx = "nginx"};
	struct findings findings = {0};
	const char *what;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	/* A URI has a scheme; a path that has a ":" too can be written as ./PATH. */
	what = arguments.store.uri;
	if (what[0] == '/' || what[0] == '.' || strchr(what, ':') == NULL)
		doctor_nginx(&findings, arguments.nginx, what, arguments.store.timeout_ms);
	else if (strncmp(what, "http://", 7) == 0 || strncmp(what, "https://", 8) == 0)
		doctor_scopes_of_page(&findings, what, arguments.store.timeout_ms);
	else
		doctor_store(&findings, what, arguments.store.timeout_ms);
	if (findings.unusable > 0)
		return EXIT_STORE;
	return findings.problems > 0 ? EXIT_NO : EXIT_DONE;
}
