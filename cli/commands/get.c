/* idem get: one key, and what is recorded for it. */
#include "io/message.h"
#include "io/show.h"
#include "runner/find_key.h"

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

static int
run(struct context *context)
{
	int code = find_key_by_label(context, FIND_TO_SHOW);

	return code == EXIT_DONE ? command_with_cell(context, true, show) : code;
}

const struct command command_get = {
	.name = "get",
	.summary = "show a key and its recorded response",
	.usage = "KEY",
	.help = "Shows whether a key is running, done or in doubt, and its recorded response. If you give "
		"no --scope, it searches the keys of all callers for KEY.\v"
		"Exits with 1 if the key does not exist, and 3 if the store cannot be used or the response "
		"cannot be decrypted.\n\n"
		"Example:\n"
		"  idem get -s lmdb:/var/lib/idem --scope-file scope.txt 7f3c9a",
	.options = {{"json", 0, NULL, "Print one line of JSON", .flag = &options.json},
                    {"no-body", 0, NULL, "Omit the body, which can contain personal data",
                     .flag = &options.no_body}},
	.groups = {&store_argp, &key_argp},
	.opens_store = true,
	.run = run,
};
