/* idem purge: many keys, as if they had never been. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/batch.h"
#include "io/message.h"
#include "io/progress.h"
#include "io/show.h"
#include "runner/command.h"

static struct {
	bool yes;
} options;

/* As it was when it was counted. */
struct found {
	struct idem_id id;
	struct idem_tag tag;
};

struct purge {
	const struct idem_filter *filter;
	struct batch_list found; /* of struct found */
	struct progress progress;
	uint64_t removed, looked_at;
	int status;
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
	const struct found found = {*id, cell->tag};

	if (idem_cell_lease_left_ms(cell) > 0 || !filter_takes(purge->filter, id, cell))
		return true;
	return batch_add(&purge->found, &found, sizeof found);
}

static void
prepare(void *data, size_t number, struct idem_io *io)
{
	const struct purge *purge = data;
	const struct found *found = (const struct found *)purge->found.items + number;

	io->id = found->id;
	io->expect = found->tag;
	io->write.state = IDEM_ABSENT;
}

static bool
ended(void *data, size_t number, const struct idem_io *io)
{
	struct purge *purge = data;

	(void)number;
	if (io->status != IDEM_OK && purge->status == IDEM_OK)
		purge->status = io->status;
	purge->removed += io->status == IDEM_OK && io->applied;
	progress_show(&purge->progress, ++purge->looked_at);
	return purge->status == IDEM_OK;
}

static void
remove_all(struct client *client, struct purge *purge)
{
	const struct batch batch = {client, prepare, ended, purge};

	progress_begin(&purge->progress, "forgotten", purge->found.count);
	batch_run(&batch, purge->found.count);
	progress_end(&purge->progress);
}

static int
purge_all(struct client *client, struct purge *purge)
{
	int rc = client_scan(client, "checked", collect, purge);

	if (rc != IDEM_OK)
		client_complain(client, rc);
	if (rc != IDEM_OK || purge->found.failed)
		return EXIT_STORE;
	if (!options.yes && isatty(STDIN_FILENO) == 0)
		say("%zu keys would be forgotten", purge->found.count);
	if (!agreed(options.yes, "Forget %zu keys? Their next requests will be executed.",
	            purge->found.count))
		return EXIT_NO;
	remove_all(client, purge);
	if (purge->status != IDEM_OK)
		client_complain(client, purge->status);
	(void)printf("%" PRIu64 " keys forgotten\n", purge->removed);
	return purge->status == IDEM_OK ? EXIT_DONE : EXIT_STORE;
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
