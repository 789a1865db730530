/* idem resolve: somebody has found out what became of a request in doubt. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "admin/causes.h"
#include "base/bytes.h"
#include "base/utf8.h"
#include "client/selection.h"
#include "engine/guard_submit.h"
#include "io/http_message.h"
#include "io/message.h"
#include "io/show.h"
#include "io/text.h"
#include "runner/find_key.h"

#define DAY_MS 86400000

/* The request of a younger doubt may well be running, so a person is warned even with --yes. */
#define YOUNG_MS 600000

static struct {
	const char *done;
	bool retry, yes, force, replace, dry_run, quiet;
	uint64_t ttl_ms; /* 0: not given */
} options;

static void
take_ttl(const char *text, struct argp_state *state)
{
	if (!idem_read_time(text, &options.ttl_ms) || options.ttl_ms == 0)
		argp_error(state, "--ttl: \"%s\" is not a time, such as 90s, 15m, 24h or 7d", text);
}

static void
check(const struct arguments *arguments, struct argp_state *state)
{
	if ((options.done != NULL) == options.retry)
		argp_error(state, "pass --done FILE if the request was executed, or --retry if it was not");
	if (!arguments->filter_given)
		return;
	if (arguments->key.text != NULL)
		argp_error(state, "give either KEY or filters, not both");
	if (!options.retry || options.replace || arguments->is_id || arguments->key.nocase ||
	    arguments->key_space != NULL)
		argp_error(state,
		           "--done, --replace, --id, --nocase and --namespace need a KEY, not filters");
	if (arguments->repeated != NULL)
		argp_error(state, "give only one --%s", arguments->repeated);
	if (arguments->filter.state != NULL && strcmp(arguments->filter.state, "in_doubt") != 0)
		argp_error(state,
		           "--state must be in_doubt: only keys in doubt can be released with filters");
	if (arguments->filter.label != NULL && arguments->filter.label[0] == '\0')
		argp_error(state, "an empty --label matches all keys: give a text, or omit the option");
}

/* ---- one key ---- */

static int
rehearse(const struct context *context, const struct idem_cell *cell)
{
	show_cell(&context->id, cell);
	(void)puts("\nThis key would be resolved.");
	return EXIT_DONE;
}

/* Its status and the first line of its body. */
static void
preview(const char *name, struct idem_bytes record)
{
	struct idem_response response;
	struct idem_bytes rest, first = {};
	char line[101];

	if (options.quiet)
		return;
	if (idem_response_decode(record, &response) != IDEM_OK) {
		say("%s: cannot read the response", name);
		return;
	}
	for (rest = response.body; rest.len > 0 && first.len == 0;) {
		first = idem_bytes_split(&rest, '\n');
		if (first.len > 0 && ((const char *)first.data)[first.len - 1] == '\r')
			first.len--;
	}
	(void)idem_utf8_show(first, line, sizeof line);
	say("%s: status %u, %zu bytes: %s", name, response.status, response.body.len, line);
}

/*
 * A file can be a little longer than its record, which leaves some headers out.  The command needs three
 * times its size in memory, so it takes less than LMDB could keep.
 */
static char *
read_response(const struct store_kind *kind, size_t *ret_len)
{
	const size_t mb = 1 << 20, max = kind->payload_max < 512 * mb ? kind->payload_max : 512 * mb;
	char too_long[80];

	(void)snprintf(too_long, sizeof too_long,
	               "the response is too large: it may have up to %zu MB in this store",
	               (max + mb - 1) / mb);
	return read_file(options.done, max + mb, too_long, ret_len);
}

static int
resolve_done(struct context *context, const struct idem_cell *cell)
{
	struct idem_cell write = *cell;
	struct idem_bytes text;
	size_t len;
	char *bytes = read_response(context->client.uri->kind, &text.len);
	bool final;
	void *record;
	int code = EXIT_NO;

	if (bytes == NULL)
		return EXIT_USAGE;
	text.data = bytes;
	record = http_message_record(options.done, text, idem_cell_stored_label(cell), &len, &final);
	free(bytes);
	if (record == NULL)
		return EXIT_USAGE;
	write.state = IDEM_STORED;
	write.retain_ms = options.ttl_ms;
	if (write.retain_ms == 0)
		write.retain_ms = idem_cell_ttl_ms(cell) > DAY_MS ? idem_cell_ttl_ms(cell) : DAY_MS;
	write.payload = (struct idem_bytes){record, len};
	preview(options.done, write.payload);
	if (!options.force && !final) {
		say("this response does not show a final outcome, so a gateway would not record it: give the "
		    "response of the executed request, or pass --force");
		code = EXIT_USAGE;
	} else if (options.dry_run) {
		code = rehearse(context, cell);
	} else if (agreed(options.yes,
	                  "Mark the request as executed, and replay the response in %s to retries?",
	                  options.done)) {
		code = command_replace_cell(context, cell, &write, "resolved");
	}
	free(record);
	return code;
}

static int
resolve(struct context *context, const struct idem_cell *cell)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};
	enum idem_obstacle obstacle = idem_find_obstacle(
		cell, options.replace, options.done != NULL && context->client.keyring == NULL);

	if (obstacle == IDEM_OBSTACLE_RUNNING || obstacle == IDEM_OBSTACLE_DONE) {
		say("the key is not in doubt: it is %s%s", idem_cell_state(cell),
		    cell->state == IDEM_STORED ? "; pass --replace to correct a wrong resolution" : "");
		return EXIT_NO;
	}
	if (options.done != NULL && idem_cell_is_checkout(cell)) {
		say(IDEM_CHECKOUT_TAKES_NO_RECORD " with --retry");
		return EXIT_NO;
	}
	if (!options.yes && !options.dry_run)
		show_key_label(cell);
	if (cell->state == IDEM_STORED)
		preview("recorded so far", cell->payload);
	if (options.done != NULL && client_tell_encrypted(&context->client, cell)) {
		if (obstacle == IDEM_OBSTACLE_ENCRYPTED)
			return EXIT_STORE;
		/* The key file may be the wrong one, or the claim's key may have been removed from it. */
		say("gateways can replay the response only if they have the first encryption key in this "
		    "key_file");
	}
	if (options.done != NULL)
		return resolve_done(context, cell);
	if (cell->state == IDEM_STORED)
		say("if the recorded response came from the backend, a retry will execute the request a "
		    "second time");
	if (options.dry_run)
		return rehearse(context, cell);
	if (!options.yes || (cell->age_ms < YOUNG_MS && isatty(STDERR_FILENO) == 1))
		show_risk(cell);
	return agreed(options.yes, "Mark the request as not executed, and execute the next retry?")
	               ? command_replace_cell(context, cell, &nothing, "resolved")
	               : EXIT_NO;
}

static int
resolve_named(struct context *context)
{
	int code = find_key_by_label(context, options.yes ? FIND_TO_CHANGE : FIND_TO_ASK);

	return code == EXIT_DONE ? command_with_cell(context, true, resolve) : code;
}

/* ---- the keys that filters select ---- */

struct group {
	const struct idem_filter *filter;
	struct batch_list keys;
	char others[300]; /* some causes and backends of the doubts that are not selected */
};

static const char *
plural(size_t count)
{
	return count == 1 ? "" : "s";
}

static void
note_other(struct group *group, const struct idem_cell *cell)
{
	struct idem_doubt doubt = idem_cell_doubt(cell);
	char text[sizeof group->others];
	size_t used = strlen(group->others);
	size_t len = (size_t)snprintf(text, sizeof text, ", %s (%s)", doubt.cause,
	                              doubt.backend[0] != '\0' ? doubt.backend : "no backend");

	if (len < sizeof text - used && strstr(group->others, text) == NULL)
		memcpy(group->others + used, text, len + 1);
}

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct group *group = data;
	const char *word = group->filter->label;

	if (!idem_cell_is_in_doubt(cell))
		return true;
	if (!filter_takes(group->filter, id, cell) ||
	    (word != NULL && !idem_label_has_word(idem_cell_label(cell), word))) {
		note_other(group, cell);
		return true;
	}
	if (!options.quiet) {
		if (group->keys.count == 0)
			show_heading(SHOW_NOTE);
		(void)show_row(id, cell, idem_unix_ms(), SHOW_NOTE); /* release_group() checks stdout */
	}
	return selection_add(&group->keys, id, cell);
}

/* The warning goes where the question goes, because stdout may be a file. */
static void
show_risks(const struct batch_list *keys)
{
	FILE *out = options.yes || options.dry_run ? stdout : stderr;
	const struct selected *all = keys->items;

	for (size_t i = 0, count; i < keys->count; i += count) {
		const struct idem_cause_advice *advice = idem_cause_explain(all[i].cause);

		count = selection_count_cause(keys, i);
		(void)fprintf(out, "\n%zu with cause %s: %s\n%s\n", count, all[i].cause, advice->meaning,
		              advice->risk);
	}
	/* The first half of an id is its scope. */
	for (size_t i = 1; i < keys->count; i++)
		if (memcmp(all[i].id.b, all[0].id.b, IDEM_ID_LEN / 2) != 0) {
			(void)fputs("\nThese keys belong to several callers. --scope-file selects one.\n",
			            out);
			break;
		}
	(void)fputs("\n" RISK_OF_RELEASE "\n", out);
}

static int
release_group(struct client *client, struct group *group)
{
	struct batch_list *keys = &group->keys;
	int rc = client_scan(client, NULL, collect, group), code;
	size_t released;
	bool skipped;

	if (rc != IDEM_OK)
		return client_complain(client, rc);
	if (keys->failed || fflush(stdout) != 0 || ferror(stdout)) {
		say("the keys could not be listed, so none was released");
		return EXIT_STORE;
	}
	skipped = client_tell_unreadable(client);
	if (keys->count == 0 && group->others[0] != '\0')
		say("no key matches, but other keys are in doubt, such as%s", group->others + 1);
	selection_sort(keys);
	if (keys->count > 0 && !(options.quiet && options.yes))
		show_risks(keys);
	if (options.dry_run) {
		(void)printf("%zu key%s would be released\n", keys->count, plural(keys->count));
		return skipped ? EXIT_NO : EXIT_DONE;
	}
	if (keys->count > 0 &&
	    !agreed(options.yes, "Mark %zu request%s as not executed, and execute the next retry of each?",
	            keys->count, plural(keys->count)))
		return EXIT_NO;
	code = selection_delete(keys, client, "released", &released);
	(void)printf("%zu key%s released\n", released, plural(released));
	if (code != EXIT_DONE) {
		say("more keys may have been released: list them again");
		return code;
	}
	if (released < keys->count)
		say("%zu key%s changed meanwhile, and could not be released: list the keys in doubt again",
		    keys->count - released, plural(keys->count - released));
	return skipped || released < keys->count ? EXIT_NO : EXIT_DONE;
}

static int
run(struct context *context)
{
	struct group group = {.filter = &context->arguments.filter};
	int code = context->arguments.filter_given ? release_group(&context->client, &group)
	                                           : resolve_named(context);

	free(group.keys.items);
	return code;
}

const struct command command_resolve = {
	.name = "resolve",
	.summary = "resolve a key in doubt as executed or not executed",
	.usage = "KEY\n--retry FILTER...",
	.help = "Resolves a key in doubt, after you have checked in the backend whether its request was "
		"executed. First make sure that the request is no longer running or queued. With --retry "
		"and filters instead of KEY, it deletes all matching keys in doubt, so that their retries "
		"are executed. " FIND_KEY_HELP "\v"
		"Exits with 1 if the key is not in doubt, a key changes meanwhile or is skipped, or you do "
		"not confirm, and 3 if the store cannot be used.\n\n"
		"Examples:\n"
		"  idem resolve -s lmdb:/var/lib/idem --done response.txt --id ID\n"
		"  idem resolve -s lmdb:/var/lib/idem --retry --id ID\n"
		"  idem resolve -s lmdb:/var/lib/idem --retry --cause reset --dry-run",
	.options =
		{{"done", 0, "FILE",
                  "The request was executed: replay the response in FILE, in the format of curl -i "
                  "(\"-\" for standard input). The size limit is 512 MB, or 255 MB with PostgreSQL",
                  .text = &options.done},
                 {"retry", 0, NULL,
                  "The request was not executed: delete the key, so that its next request is executed, "
                  "whatever its body",
                  .flag = &options.retry},
                 {"ttl", 0, "TIME",
                  "With --done: keep the response for TIME (default: as long as the doubt, and at least 24h)",
                  .take = take_ttl},
                 {"force", 0, NULL,
                  "With --done: accept a response that Idem normally would not replay, such as 401 or 502",
                  .flag = &options.force},
                 {"replace", 0, NULL,
                  "Resolve the key even if it already has a response, and discard that response",
                  .flag = &options.replace},
                 {"dry-run", 0, NULL, "Show what would be resolved, and change nothing",
                  .flag = &options.dry_run},
                 {"quiet", 'q', NULL, "Do not show the response or the selected keys",
                  .flag = &options.quiet},
                 {"yes", 'y', NULL, "Skip the confirmation", .flag = &options.yes}},
	.groups = {&store_argp, &key_argp, &resolve_filter_argp},
	.opens_store = true,
	.check = check,
	.run = run,
};
