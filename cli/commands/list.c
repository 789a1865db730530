/* idem list: keys, one after another. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/changes.h"
#include "client/filter.h"
#include "commands/command.h"
#include "io/message.h"
#include "io/show.h"

/* Between two looks at all keys. */
#define PAUSE_S 1

enum { OPTION_JSON = 512 };

struct arguments {
	struct store_arguments store;
	struct filter filter;
	uint64_t limit;
	bool json, follow;
};

struct list {
	const struct arguments *arguments;
	struct changes changes; /* with --follow */
	uint64_t count;
	bool failed;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;
	char *end;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		state->child_inputs[1] = &arguments->filter;
		return 0;
	case OPTION_JSON:
		arguments->json = true;
		return 0;
	case 'f':
		arguments->follow = true;
		return 0;
	case 'n':
		arguments->limit = strtoull(argument, &end, 10);
		if (argument[0] < '1' || argument[0] > '9' || *end != '\0')
			argp_error(state, "--limit: \"%s\" is no number above 0", argument);
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"follow", 'f', NULL, 0, "Then go on with those that come or change, until interrupted", 0},
	{"limit", 'n', "NUMBER", 0, "Not more than so many", 0},
	{"json", OPTION_JSON, NULL, 0, "A line of JSON for each", 0},
	{0},
};

static const struct argp_child children[] = {
	{&store_place_argp, 0, NULL, 0}, {&filter_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE]",
	"Lists the keys of a store, by their ids: which are running, done or in doubt, and for how long.\vA "
	"store is "
	"read page by page, while it is used. Keys that come or go meanwhile may be listed or not, and one "
	"can be "
	"listed twice. The order is the store's. --follow reads all of the store once a second: what comes "
	"and "
	"changes again within that time is seen once, or not at all, and a renewed lease is no change. Exits "
	"with "
	"3 if the store cannot be used.",
	children,
	NULL,
	NULL,
};

static bool
print_line(const struct idem_id *id, const struct idem_cell *cell)
{
	char text[IDEM_ID_TEXT_LEN], age[TIME_TEXT_LEN], left[TIME_TEXT_LEN], date[TIME_TEXT_LEN];

	idem_id_text(id, text);
	show_time(cell->age_ms, age);
	show_time(cell->retain_ms > cell->age_ms ? cell->retain_ms - cell->age_ms : 0, left);
	show_date(-(int64_t)cell->age_ms, date);
	(void)printf("%s  %-8s  %7" PRIu32 "  %12s  %12s  %-20s  ", text, show_state(cell), cell->attempt,
	             age, left, date);
	show_line(show_label(cell));
	return putchar('\n') != EOF;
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
	const struct arguments *arguments = list->arguments;

	if (arguments->follow && !is_news(list, id, cell))
		return !list->failed;
	if (!filter_takes(&arguments->filter, id, cell))
		return true;
	if (list->count++ == 0 && !arguments->json)
		(void)printf("%-64s  %-8s  %7s  %12s  %12s  %-20s  %s\n", "ID", "STATE", "ATTEMPT", "CHANGED",
		             "EXPIRES IN", "CHANGED AT", "LABEL");
	list->failed = !(arguments->json ? show_json(show_cell_json(id, cell)) : print_line(id, cell));
	return !list->failed && list->count != arguments->limit;
}

static void
make_stops(sigset_t *ret_stops)
{
	(void)sigemptyset(ret_stops); /* these fail for signals that do not exist */
	(void)sigaddset(ret_stops, SIGINT);
	(void)sigaddset(ret_stops, SIGTERM);
}

/* They wait until somebody asks for them: no thread may be ended in the middle of a line. */
static bool
hold_stops(void)
{
	sigset_t stops;

	make_stops(&stops);
	if (sigprocmask(SIG_BLOCK, &stops, NULL) == 0 && setvbuf(stdout, NULL, _IOLBF, 0) == 0)
		return true;
	say("--follow: %s", strerror(errno));
	return false;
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
	return list->failed || (list->arguments->limit > 0 && list->count >= list->arguments->limit);
}

static void
follow(struct client *client, struct list *list)
{
	int last = IDEM_OK;

	while (!is_enough(list) && pause_a_while()) {
		if (last == IDEM_OK)
			changes_begin(&list->changes);
		complain_once(client, client_scan(client, NULL, found, list), &last);
	}
}

static int
list_all(struct client *client, struct list *list)
{
	int rc = client_scan(client, NULL, found, list);
	bool left_out = rc == IDEM_OK && client_tell_unreadable(client);

	if (rc != IDEM_OK)
		client_complain(client, rc);
	else if (list->arguments->follow)
		follow(client, list);
	if (rc != IDEM_OK || list->failed)
		return EXIT_STORE;
	return left_out ? EXIT_NO : EXIT_DONE;
}

int
command_list(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct list list = {.arguments = &arguments};
	struct client client;
	int code;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (arguments.follow && !hold_stops())
		return EXIT_NO;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	code = list_all(&client, &list);
	changes_free(&list.changes);
	client_close(&client);
	return code;
}
