/* idem get: one key, and what is recorded for it. */
#include <string.h>

#include "io/message.h"
#include "io/show.h"
#include "runner/command.h"

static struct {
	bool json, no_body;
} options;

static bool
print(const struct idem_id *id, const struct idem_cell *cell, const struct idem_response *response)
{
	json_t *whole;

	if (!options.json) {
		show_cell(id, cell);
		if (response != NULL)
			show_record(response, !options.no_body);
		return true;
	}
	whole = idem_cell_json(id, cell);
	if (whole != NULL && response != NULL &&
	    json_object_set_new(whole, "response", idem_response_json(response, !options.no_body)) != 0) {
		json_decref(whole);
		whole = NULL;
	}
	return show_json(whole);
}

static int
show(struct context *context, const struct idem_cell *cell)
{
	struct idem_response response;
	int rc;

	if (cell->state != IDEM_STORED)
		return print(&context->id, cell, NULL) ? EXIT_DONE : EXIT_STORE;
	if (client_tell_encrypted(&context->client, cell)) {
		(void)print(&context->id, cell, NULL); /* it fails either way */
		return EXIT_STORE;
	}
	rc = idem_response_decode_to_show(cell->payload, &response);
	if (rc == IDEM_OK)
		return print(&context->id, cell, &response) ? EXIT_DONE : EXIT_STORE;
	say("cannot read the record: %s", idem_strerror(rc));
	return EXIT_STORE;
}

/* ---- by its label ---- */

struct search {
	const char *word;
	struct idem_id id;
	unsigned count;
};

/* A scan may bring one key twice. */
static bool
found(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct search *search = data;

	if (idem_label_has_word(idem_cell_label(cell), search->word) &&
	    (search->count == 0 || memcmp(id, &search->id, sizeof *id) != 0)) {
		search->id = *id;
		search->count++;
	}
	return search->count < 2;
}

/* Replaces *id if the store does not have it, and one label has the key.  An exit code. */
static int
look_among_labels(struct client *client, const char *key, struct idem_id *id)
{
	struct search search = {.word = key};
	struct idem_io io;
	int rc = client_look(client, id, false, &io);
	bool absent = rc == IDEM_OK && io.seen.state == IDEM_ABSENT;

	client_forget(client, &io);
	if (absent)
		rc = client_scan(client, "searched", found, &search);
	if (rc != IDEM_OK)
		return client_complain(client, rc);
	if (search.count > 1) {
		say("several keys have that label, perhaps because a retry had another scope: list them "
		    "with \"idem list --label KEY\", and show one with \"idem get --id ID\"");
		return EXIT_NO;
	}
	if (search.count == 1)
		*id = search.id;
	return EXIT_DONE;
}

static int
run(struct context *context)
{
	const struct arguments *arguments = &context->arguments;
	int code = EXIT_DONE;

	if (!arguments->is_id && arguments->scope == NULL && arguments->scope_file == NULL)
		code = look_among_labels(&context->client, arguments->key.text, &context->id);
	return code == EXIT_DONE ? command_with_cell(context, true, show) : code;
}

const struct command command_get = {
	.name = "get",
	.summary = "show a key and its recorded response",
	.usage = "KEY",
	.help = "Shows whether a key is running, done or in doubt, and its recorded response. Without a "
		"scope, it also searches the labels for KEY.\v"
		"Exits with 1 if the key does not exist, and 3 if the store cannot be used or the response "
		"cannot be decrypted.\n\n"
		"Example:\n"
		"  idem get -s lmdb:/var/lib/idem --scope-file scope.txt 7f3c9a",
	.options = {{"json", 0, NULL, "Print one line of JSON", .flag = &options.json},
                    {"no-body", 0, NULL, "Omit the body, which can contain personal data",
                     .flag = &options.no_body},
                    {"n", .flag = &options.no_body},
                    {"no", .flag = &options.no_body}},
	.groups = {&store_argp, &key_argp},
	.opens_store = true,
	.run = run,
};
