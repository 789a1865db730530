/* idem purge: many keys, as if they had never been. */
#include <stdlib.h>
#include <unistd.h>

#include "client/selection.h"
#include "io/message.h"
#include "io/show.h"
#include "runner/command.h"

static struct {
	bool yes;
} options;

struct purge {
	const struct idem_filter *filter;
	struct batch_list found;
	size_t doubts;
};

static void
want_filter(const struct arguments *arguments, struct argp_state *state)
{
	if (!arguments->filter_given)
		argp_error(state, "no filter given; pass --older 0 to select all keys");
	if (arguments->filter.label != NULL && arguments->filter.label[0] == '\0')
		argp_error(state, "an empty --label matches all keys: give a text, or omit the option");
}

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct purge *purge = data;

	if (idem_cell_lease_left_ms(cell) > 0 || !filter_takes(purge->filter, id, cell))
		return true;
	purge->doubts += idem_cell_is_in_doubt(cell);
	return selection_add(&purge->found, id, cell);
}

static int
purge_all(struct client *client, struct purge *purge)
{
	int rc = client_scan(client, "checked", collect, purge);
	size_t count;
	int code;

	if (rc != IDEM_OK)
		client_complain(client, rc);
	if (rc != IDEM_OK || purge->found.failed)
		return EXIT_STORE;
	if (!options.yes && isatty(STDIN_FILENO) == 0)
		say("%zu keys would be forgotten", purge->found.count);
	if (!options.yes && purge->doubts > 0)
		say("%zu keys are in doubt, and their requests may still be running. " RISK_OF_RELEASE,
		    purge->doubts);
	if (!agreed(options.yes, "Forget %zu keys? Their next requests will be executed.",
	            purge->found.count))
		return EXIT_NO;
	code = selection_delete(&purge->found, client, "forgotten", &count);
	(void)printf("%zu keys forgotten\n", count);
	return code;
}

static int
run(struct context *context)
{
	struct purge purge = {.filter = &context->arguments.filter};
	int code = purge_all(&context->client, &purge);

	free(purge.found.items);
	return code;
}

const struct command command_purge = {
	.name = "purge",
	.summary = "delete keys by state, age or scope",
	.usage = "[STORE]",
	.help = "Deletes the matching keys and their recorded responses, so their next requests are "
		"executed. It skips running keys, and keys that changed after they were counted.\v"
		"Exits with 1 if you do not confirm, and 3 if the store cannot be used.\n\n"
		"Example:\n"
		"  idem purge lmdb:/var/lib/idem --state done --older 7d",
	.options = {{"yes", 'y', NULL, "Skip the confirmation", .flag = &options.yes}},
	.groups = {&store_place_argp, &filter_argp},
	.opens_store = true,
	.prepare = want_filter,
	.run = run,
};
