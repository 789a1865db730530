/* idem purge: many keys, as if they had never been. */
#include <stdlib.h>
#include <unistd.h>

#include "client/selection.h"
#include "engine/pin.h"
#include "io/message.h"
#include "io/show.h"
#include "runner/command.h"

static struct {
	bool yes;
} options;

struct pin {
	struct idem_id id;
	struct idem_tag tag;
	struct idem_fingerprint owner;
};

struct purge {
	const struct idem_filter *filter;
	struct batch_list found, pins;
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

	if (idem_id_is_pin(id))
		return batch_add(&purge->pins, &(struct pin){*id, cell->tag, cell->fingerprint},
		                 sizeof(struct pin));
	if (idem_cell_lease_left_ms(cell) > 0 || !filter_takes(purge->filter, id, cell))
		return true;
	purge->doubts += idem_cell_is_in_doubt(cell);
	return selection_add(&purge->found, id, cell);
}

static int
compare_ids(const void *one, const void *other)
{
	return memcmp(one, other, IDEM_ID_LEN);
}

/* Lists the ids of the deleted keys, and of their pins for hosts, in order.  False: there are none. */
static bool
list_deleted(const struct batch_list *keys, struct batch_list *ids)
{
	const struct selected *all = keys->items;
	struct idem_id pin;

	for (size_t i = 0; i < keys->count; i++)
		if (all[i].is_deleted &&
		    !(batch_add(ids, &all[i].id, IDEM_ID_LEN) && idem_pin_name_for_host(&all[i].id, &pin) &&
		      batch_add(ids, &pin, IDEM_ID_LEN)))
			break;
	if (ids->count > 0)
		qsort(ids->items, ids->count, IDEM_ID_LEN, compare_ids);
	return ids->count > 0;
}

/* The pins were seen before their keys were deleted.  A later execution rewrites its pin, which then stays.
 */
static int
delete_pins(struct client *client, const struct purge *purge)
{
	const struct pin *pins = purge->pins.items;
	struct batch_list ids = {0}, unused = {0};
	size_t count = list_deleted(&purge->found, &ids) ? purge->pins.count : 0;
	int code;

	for (size_t i = 0; i < count; i++)
		if ((bsearch(&pins[i].id, ids.items, ids.count, IDEM_ID_LEN, compare_ids) != NULL ||
		     bsearch(&pins[i].owner, ids.items, ids.count, IDEM_ID_LEN, compare_ids) != NULL) &&
		    !selection_add(&unused, &pins[i].id,
		                   &(struct idem_cell){.tag = pins[i].tag, .state = IDEM_STORED}))
			break;
	code = ids.failed || unused.failed ? EXIT_STORE
	                                   : selection_delete(&unused, client, "cleaned up", &count);
	free(ids.items);
	free(unused.items);
	return code;
}

static int
purge_all(struct client *client, struct purge *purge)
{
	int rc = client_scan(client, "checked", collect, purge);
	size_t count;
	int code;

	if (rc != IDEM_OK)
		client_complain(client, rc);
	if (rc != IDEM_OK || purge->found.failed || purge->pins.failed)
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
	return code == EXIT_DONE && purge->pins.count > 0 ? delete_pins(client, purge) : code;
}

static int
run(struct context *context)
{
	struct purge purge = {.filter = &context->arguments.filter};
	int code;

	context->client.scans_pins = true;
	code = purge_all(&context->client, &purge);
	free(purge.pins.items);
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
