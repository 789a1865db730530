/* idem purge: many keys, as if they had never been. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/batch.h"
#include "client/filter.h"
#include "commands/command.h"
#include "io/message.h"
#include "io/progress.h"
#include "io/show.h"

struct arguments {
	struct store_arguments store;
	struct filter filter;
	bool yes;
};

/* As it was when it was counted. */
struct found {
	struct idem_id id;
	struct idem_tag tag;
};

/* The store is not to be called while it shows its cells. */
struct purge {
	const struct filter *filter;
	void *found; /* each a struct found */
	size_t count, cap;
	bool failed;

	struct progress progress;
	uint64_t removed, looked_at;
	int status;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	(void)argument;
	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		state->child_inputs[1] = &arguments->filter;
		return 0;
	case 'y':
		arguments->yes = true;
		return 0;
	case ARGP_KEY_SUCCESS:
		if (!arguments->filter.given)
			argp_error(state, "all keys? Say which: --older 0 are all");
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"yes", 'y', NULL, 0, "Do not ask", 0},
	{0},
};

static const struct argp_child children[] = {
	{&store_place_argp, 0, NULL, 0}, {&filter_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE]",
	"Forgets many keys, with the responses that are recorded for them: the next requests with them are "
	"executed. "
	"None is forgotten whose request is being executed, or that has changed since it was counted.\vExits "
	"with 1 if "
	"it was not agreed, and 3 if the store cannot be used.",
	children,
	NULL,
	NULL,
};

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct purge *purge = data;
	struct found *found;

	if (show_lease_left_ms(cell) > 0 || !filter_takes(purge->filter, id, cell))
		return true;
	found = batch_room(&purge->found, &purge->cap, purge->count, sizeof *found);
	purge->failed = found == NULL;
	if (found == NULL)
		return false;
	*found = (struct found){*id, cell->tag};
	purge->count++;
	return true;
}

static void
prepare(void *data, size_t number, struct idem_io *io)
{
	const struct purge *purge = data;
	const struct found *found = (const struct found *)purge->found + number;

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

	progress_begin(&purge->progress, "forgotten", purge->count);
	batch_run(&batch, purge->count);
	progress_end(&purge->progress);
}

static int
purge_all(struct client *client, const struct arguments *arguments, struct purge *purge)
{
	int rc = client_scan(client, "looked at", collect, purge);

	if (rc != IDEM_OK)
		client_complain(client, rc);
	if (rc != IDEM_OK || purge->failed)
		return EXIT_STORE;
	if (!arguments->yes && isatty(STDIN_FILENO) == 0)
		say("%zu keys would be forgotten", purge->count);
	if (!agreed(arguments->yes, "Forget %zu keys? The next requests with them are executed.",
	            purge->count))
		return EXIT_NO;
	remove_all(client, purge);
	if (purge->status != IDEM_OK)
		client_complain(client, purge->status);
	(void)printf("%" PRIu64 " keys forgotten\n", purge->removed);
	return purge->status == IDEM_OK ? EXIT_DONE : EXIT_STORE;
}

int
command_purge(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct purge purge = {.filter = &arguments.filter};
	struct client client;
	int code;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	code = purge_all(&client, &arguments, &purge);
	free(purge.found);
	client_close(&client);
	return code;
}
