/* idem stats: how many keys, and how old the oldest that is not done. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "commands/command.h"
#include "io/message.h"
#include "io/show.h"

struct arguments {
	struct store_arguments store;
	bool json;
};

struct stats {
	uint64_t running, done, in_doubt, oldest_running_ms, oldest_in_doubt_ms;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	(void)argument;
	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		return 0;
	case 'j':
		arguments->json = true;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"json", 'j', NULL, 0, "As one line of JSON", 0},
	{0},
};

static const struct argp_child children[] = {{&store_place_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE]",
	"Counts the keys of a store: those whose requests are running, done, or in doubt.\vAll of the store "
	"is read. "
	"Exits with 1 if a key cannot be read, and 3 if the store cannot be used.",
	children,
	NULL,
	NULL,
};

static void
raise(uint64_t *max, uint64_t value)
{
	*max = value > *max ? value : *max;
}

static bool
count(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct stats *stats = data;

	(void)id;
	if (cell->state == IDEM_STORED) {
		stats->done++;
	} else if (show_lease_left_ms(cell) > 0) {
		stats->running++;
		raise(&stats->oldest_running_ms, cell->age_ms);
	} else {
		stats->in_doubt++;
		raise(&stats->oldest_in_doubt_ms, cell->age_ms);
	}
	return true;
}

static void
print_line(const char *name, uint64_t count, uint64_t oldest_ms)
{
	char text[TIME_TEXT_LEN];

	show_time(oldest_ms, text);
	if (count > 0 && oldest_ms > 0)
		(void)printf("%-9s%" PRIu64 ", the oldest unchanged for %s\n", name, count, text);
	else
		(void)printf("%-9s%" PRIu64 "\n", name, count);
}

static bool
print(const struct stats *stats, bool json)
{
	if (json)
		return show_json(json_pack("{s:I, s:I, s:I, s:I, s:I}", "done", (json_int_t)stats->done,
		                           "running", (json_int_t)stats->running, "in_doubt",
		                           (json_int_t)stats->in_doubt, "oldest_running_ms",
		                           (json_int_t)stats->oldest_running_ms, "oldest_in_doubt_ms",
		                           (json_int_t)stats->oldest_in_doubt_ms));
	print_line("done", stats->done, 0);
	print_line("running", stats->running, stats->oldest_running_ms);
	print_line("in_doubt", stats->in_doubt, stats->oldest_in_doubt_ms);
	return true;
}

int
command_stats(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct stats stats = {0};
	struct client client;
	bool left_out = false;
	int rc;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	rc = client_scan(&client, "counted", count, &stats);
	if (rc != IDEM_OK)
		client_complain(&client, rc);
	else
		left_out = client_tell_unreadable(&client);
	client_close(&client);
	if (rc != IDEM_OK || !print(&stats, arguments.json))
		return EXIT_STORE;
	return left_out ? EXIT_NO : EXIT_DONE;
}
