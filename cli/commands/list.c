/* idem list: keys, one after another. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/changes.h"
#include "io/key_table.h"
#include "io/message.h"
#include "io/progress.h"
#include "io/show.h"
#include "runner/command.h"

/* Between two looks at all keys. */
#define PAUSE_S 1

static struct {
	uint64_t limit;
	struct idem_filter by_status;
	bool json, follow, wide, requests;
} options;

struct list {
	const struct idem_filter *filter;
	struct changes changes; /* with --follow */
	struct key_table table;
	struct progress progress;
	uint64_t count, read_count;
	struct idem_id first;
	bool failed, has_several_callers;
};

static void
take_limit(const char *text, struct argp_state *state)
{
	char *end;

	options.limit = strtoull(text, &end, 10);
	if (text[0] < '1' || text[0] > '9' || *end != '\0')
		argp_error(state, "--limit: \"%s\" is not a positive number", text);
}

/* Only this command has the filter.  With it, "purge" would let work run again that is half done. */
static void
take_status(const char *text, struct argp_state *state)
{
	const char *fault = idem_filter_set(&options.by_status, "status", text);

	if (fault != nullptr)
		argp_error(state, "--status: \"%s\" %s", text, fault);
}

static bool
is_news(struct list *list, const struct idem_id *id, const struct idem_cell *cell)
{
	bool news = false;

	list->failed = !changes_note(&list->changes, id, cell, &news);
	if (list->failed)
		say("out of memory");
	return news;
}

static bool
found(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct list *list = data;

	if (options.follow && !is_news(list, id, cell))
		return !list->failed;
	if (list->progress.terminal && !options.follow)
		progress_show(&list->progress, ++list->read_count);
	if (!filter_takes(&options.by_status, id, cell) || !filter_takes(list->filter, id, cell))
		return true;
	progress_end(&list->progress);
	if (list->count == 0)
		list->first = *id;
	/* The first half of an id is its scope. */
	list->has_several_callers |= memcmp(id->b, list->first.b, IDEM_ID_LEN / 2) != 0;
	if (list->count++ == 0 && !options.json)
		show_heading(list->table.columns);
	list->failed =
		!(options.json ? show_json(idem_cell_json(id, cell)) : key_table_add(&list->table, id, cell));
	return !list->failed && list->count != options.limit;
}

static int
scan(struct client *client, struct list *list)
{
	int rc;

	client->scan_filter = list->filter;
	client->scans_labels = true;
	client->skips_pins = true;
	progress_begin(&list->progress, "keys read", 0);
	rc = client_scan(client, NULL, found, list);
	progress_end(&list->progress);
	list->failed |= !key_table_flush(&list->table);
	return rc;
}

static void
make_stops(sigset_t *ret_stops)
{
	(void)sigemptyset(ret_stops); /* these fail for signals that do not exist */
	(void)sigaddset(ret_stops, SIGINT);
	(void)sigaddset(ret_stops, SIGTERM);
}

/* Blocks the signals before the store starts its threads, so that none ends us in the middle of a line. */
static void
hold_stops(const struct arguments *arguments, struct argp_state *state)
{
	sigset_t stops;

	(void)arguments;
	(void)state;
	make_stops(&stops);
	if (options.follow &&
	    (sigprocmask(SIG_BLOCK, &stops, NULL) != 0 || setvbuf(stdout, NULL, _IOLBF, 0) != 0))
		argp_failure(NULL, EXIT_NO, errno, "--follow");
}

/* False: it is to end. */
static bool
pause_a_while(void)
{
	const struct timespec pause = {.tv_sec = PAUSE_S};
	sigset_t stops;

	make_stops(&stops);
	return sigtimedwait(&stops, NULL, &pause) == -1;
}

/* A store that is away for a while is awaited; what it says is said once. */
static void
complain_once(struct client *client, int rc, int *last)
{
	if (rc != IDEM_OK && rc != *last)
		client_complain(client, rc);
	*last = rc;
}

static bool
is_enough(const struct list *list)
{
	return list->failed || (options.limit > 0 && list->count >= options.limit);
}

static void
follow(struct client *client, struct list *list)
{
	int last = IDEM_OK;

	while (!is_enough(list) && pause_a_while()) {
		if (last == IDEM_OK)
			changes_begin(&list->changes);
		complain_once(client, scan(client, list), &last);
	}
}

static int
run(struct context *context)
{
	struct client *client = &context->client;
	const struct idem_filter *filter = &context->arguments.filter;
	bool lists_doubts =
		filter->by_note || (filter->state != NULL && strcmp(filter->state, "in_doubt") == 0);
	struct list list = {
		.filter = filter,
		.table.columns = (lists_doubts || options.wide ? SHOW_NOTE : 0U) |
	                         (options.requests ? SHOW_CLUES : 0U),
		/* A script may take the rest of a line for its label. */
		.table.marks_labels = options.requests || isatty(STDOUT_FILENO) == 1,
	};
	int rc = scan(client, &list);
	bool left_out = rc == IDEM_OK && client_tell_unreadable(client);

	if (list.table.has_overflowed)
		say("the list is too long, so some labels that several callers share may not be marked: "
		    "select fewer keys with --state or --label");
	if (list.has_several_callers && list.filter->label != NULL && isatty(STDERR_FILENO) == 1)
		say("these keys belong to several callers, who may have sent the same key: pass --scope-file "
		    "to select one caller");
	if (rc != IDEM_OK)
		client_complain(client, rc);
	else if (options.follow)
		follow(client, &list);
	changes_free(&list.changes);
	if (rc != IDEM_OK || list.failed)
		return EXIT_STORE;
	return left_out ? EXIT_NO : EXIT_DONE;
}

const struct command command_list = {
	.name = "list",
	.summary = "list keys by state, age or scope",
	.usage = "[STORE]",
	.help = "Lists the ids of a store's keys, with their state and age.\v"
		"The list is not a snapshot: it can miss a key that is added or deleted meanwhile, and it "
		"can show a key twice. --follow reads the whole store every second, so it can miss brief "
		"states. Exits with 1 if a filter cannot read some keys, and 3 if the store cannot be "
		"used.\n\n"
		"Example:\n"
		"  idem list lmdb:/var/lib/idem --state in_doubt",
	.options = {{"follow", 'f', NULL, "Then print new and changed keys until interrupted",
                     .flag = &options.follow},
                    {"limit", 'n', "NUMBER", "List at most NUMBER keys", .take = take_limit},
                    {"status", 0, "STATUS",
                     "List only recorded responses with this status, such as 500 or 5xx",
                     .take = take_status},
                    {"wide", 'w', NULL,
                     "Add the cause, backend, gateway and times of each doubt. Filters such as --cause "
                     "and --state in_doubt imply this",
                     .flag = &options.wide},
                    {"requests", 0, NULL, "Add the request id, trace id and caller of each doubt",
                     .flag = &options.requests},
                    {"json", 0, NULL, "Print one line of JSON per key", .flag = &options.json}},
	.groups = {&store_place_argp, &filter_argp},
	.opens_store = true,
	.prepare = hold_stops,
	.run = run,
};
