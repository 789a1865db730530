/* idem copy: keys, to another store. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/filter.h"
#include "client/transfer.h"
#include "commands/command.h"
#include "io/message.h"
#include "io/show.h"

enum { OPTION_TIMEOUT = 512, OPTION_RUNNING, OPTION_REPLACE, OPTION_JSON };

struct arguments {
	const char *from, *to;
	uint64_t timeout_ms;
	struct filter filter;
	struct transfer_options options;
	bool json;
};

static void
take_uri(struct arguments *arguments, const char *uri, struct argp_state *state)
{
	if (arguments->to != NULL)
		argp_error(state, "two stores, please: \"%s\" is one too many", uri);
	if (arguments->from == NULL)
		arguments->from = uri;
	else
		arguments->to = uri;
}

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->filter;
		arguments->options.filter = &arguments->filter;
		return 0;
	case OPTION_JSON:
		arguments->json = true;
		return 0;
	case OPTION_TIMEOUT:
		if (!read_time(argument, &arguments->timeout_ms) || arguments->timeout_ms == 0)
			argp_error(state, "--timeout: \"%s\" is no time, as 500ms or 5s are", argument);
		return 0;
	case 'n':
		arguments->options.dry_run = true;
		return 0;
	case OPTION_RUNNING:
		arguments->options.running = true;
		return 0;
	case OPTION_REPLACE:
		arguments->options.replace = true;
		return 0;
	case ARGP_KEY_ARG:
		take_uri(arguments, argument, state);
		return 0;
	case ARGP_KEY_END:
		if (arguments->to == NULL)
			argp_error(state, "from where, and to where? Give the URIs of two stores");
		else if (strcmp(arguments->from, arguments->to) == 0)
			argp_error(state, "\"%s\": it is one store, twice", arguments->from);
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"dry-run", 'n', NULL, 0, "Say what would be done, and write nothing", 0},
	{"running", OPTION_RUNNING, NULL, 0,
         "Also the keys whose requests are being executed, with the rest of their leases: for when no "
         "gateway "
         "uses FROM any more",
         0},
	{"replace", OPTION_REPLACE, NULL, 0,
         "Where a key of TO is another one, write over it: for while no gateway uses TO", 0},
	{"timeout", OPTION_TIMEOUT, "TIME", 0, "How long to wait for a server (5s)", 0},
	{"json", OPTION_JSON, NULL, 0, "Say what was done as a line of JSON", 0},
	{0},
};

static const struct argp_child children[] = {{&filter_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"FROM TO",
	"Copies the keys of a store to another one, all of them or those that are asked for, with their "
	"responses and the rest of their times. Both "
	"may "
	"be in use meanwhile. Another run copies what has come or changed since; one that was interrupted is "
	"continued so too.\vA key whose request is being executed is left out and counted. A key that TO has "
	"too, by another execution, stays as it is there, and its id is said. TO must be there: see idem "
	"init. "
	"Exits with 0 if all that was to be copied is in TO, 1 if something is left, and 3 if a store cannot "
	"be "
	"used.",
	children,
	NULL,
	NULL,
};

static void
print_rest(uint64_t count, const char *what)
{
	if (count > 0)
		(void)printf("%" PRIu64 " %s\n", count, what);
}

static void
print(const struct transfer_counts *counts, bool dry_run)
{
	(void)printf("%" PRIu64 " keys %scopied, %" PRIu64 " updated, %" PRIu64 " replaced; %" PRIu64
	             " were there\n",
	             counts->copied, dry_run ? "to be " : "", counts->updated, counts->replaced,
	             counts->present);
	print_rest(counts->running, "left out, for their requests are being executed: run it again");
	print_rest(counts->changed, "changed meanwhile: run it again");
	print_rest(counts->conflicts,
	           "left out, for TO has another one: forget the wrong one, or say --replace");
	print_rest(counts->undecrypted,
	           "could not be decrypted, and were copied as they are: see idem verify");
	print_rest(counts->unreadable, "cannot be read: see idem verify");
}

static bool
print_json(const struct transfer_counts *counts, bool dry_run)
{
	return show_json(json_pack(
		"{s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o*}", "dry_run", dry_run, "copied",
		(json_int_t)counts->copied, "updated", (json_int_t)counts->updated, "replaced",
		(json_int_t)counts->replaced, "present", (json_int_t)counts->present, "running",
		(json_int_t)counts->running, "changed", (json_int_t)counts->changed, "conflicts",
		(json_int_t)counts->conflicts, "unreadable", (json_int_t)counts->unreadable, "undecrypted",
		counts->undecrypted > 0 ? json_integer((json_int_t)counts->undecrypted) : NULL));
}

static bool
is_left(const struct transfer_counts *counts)
{
	return counts->running + counts->changed + counts->conflicts + counts->unreadable > 0;
}

static int
copy(struct client *from, struct client *to, const struct arguments *arguments)
{
	struct transfer_counts counts;
	struct progress progress;
	uint64_t total;
	int rc = filter_count(&arguments->filter, from, &total);
	bool printed = true;

	if (rc != IDEM_OK)
		return EXIT_STORE;
	progress_begin(&progress, arguments->options.dry_run ? "looked at" : "copied", total);
	rc = transfer_run(from, to, &arguments->options, &progress, &counts);
	progress_end(&progress);
	counts.unreadable += from->unreadable;
	if (arguments->json)
		printed = print_json(&counts, arguments->options.dry_run);
	else
		print(&counts, arguments->options.dry_run);
	if (rc != IDEM_OK)
		return EXIT_STORE;
	return is_left(&counts) || !printed ? EXIT_NO : EXIT_DONE;
}

/* A forgotten option must not write responses in plain text. */
static bool
would_expose(const struct client *from, const struct client *to)
{
	if (from->keyring == NULL || to->keyring != NULL)
		return false;
	say("FROM has a key_file and TO has none: give TO one too (with the line decrypt-only for a copy in "
	    "plain "
	    "text), or give neither one, to copy the records as they are");
	return true;
}

int
command_copy(int argc, char **argv)
{
	struct arguments arguments = {.timeout_ms = 5000};
	struct client from, to;
	int code = EXIT_STORE;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (!client_open(&from, arguments.from, arguments.timeout_ms))
		return EXIT_STORE;
	if (client_open_beside(&to, &from, arguments.to, arguments.timeout_ms)) {
		code = would_expose(&from, &to) ? EXIT_USAGE : copy(&from, &to, &arguments);
		client_close(&to);
	}
	client_close(&from);
	return code;
}
