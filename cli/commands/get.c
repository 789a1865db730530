/* idem get: one key, and what is recorded for it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/command.h"
#include "io/message.h"
#include "io/show.h"

enum { OPTION_JSON = 512, OPTION_NO_BODY };

struct arguments {
	struct store_arguments store;
	struct key_arguments key;
	bool json, no_body;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	(void)argument;
	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		state->child_inputs[1] = &arguments->key;
		return 0;
	case OPTION_JSON:
		arguments->json = true;
		return 0;
	case OPTION_NO_BODY:
		arguments->no_body = true;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"json", OPTION_JSON, NULL, 0, "As one line of JSON", 0},
	{"no-body", OPTION_NO_BODY, NULL, 0, "Leave the body out: it may be somebody's personal data", 0},
	{0},
};

static const struct argp_child children[] = {{&store_argp, 0, NULL, 0}, {&key_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"KEY",
	"Shows what a store knows of a key: whether its request is running, done or in doubt, and the "
	"response that "
	"is recorded. Without a scope, KEY is also looked for in the labels.\vExits with 1 if there is no "
	"such key, and 3 if the store cannot be used or the "
	"response cannot be decrypted.",
	children,
	NULL,
	NULL,
};

static bool
print(const struct arguments *arguments, const struct idem_id *id, const struct idem_cell *cell,
      const struct idem_response *response)
{
	json_t *whole;

	if (!arguments->json) {
		show_cell(id, cell);
		if (response != NULL)
			show_record(response, !arguments->no_body);
		return true;
	}
	whole = show_cell_json(id, cell);
	if (whole != NULL && response != NULL &&
	    json_object_set_new(whole, "response", show_record_json(response, !arguments->no_body)) != 0) {
		json_decref(whole);
		whole = NULL;
	}
	return show_json(whole);
}

static int
show(struct client *client, const struct arguments *arguments, const struct idem_id *id, struct idem_io *io)
{
	struct idem_response response;
	int rc = client_look(client, id, true, io);

	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return EXIT_STORE;
	}
	if (io->seen.state == IDEM_ABSENT) {
		say_no_such_key(&arguments->key);
		return EXIT_NO;
	}
	if (io->seen.state != IDEM_STORED)
		return print(arguments, id, &io->seen, NULL) ? EXIT_DONE : EXIT_STORE;
	if (client_tell_encrypted(client, &io->seen)) {
		(void)print(arguments, id, &io->seen, NULL); /* it fails either way */
		return EXIT_STORE;
	}
	rc = idem_response_decode(io->seen.payload, &response);
	if (rc == IDEM_OK)
		return print(arguments, id, &io->seen, &response) ? EXIT_DONE : EXIT_STORE;
	say("its record cannot be read: %s", idem_strerror(rc));
	return EXIT_STORE;
}

/* ---- by its label ---- */

struct search {
	const char *word;
	struct idem_id id;
	unsigned count;
};

static bool
is_border(char c)
{
	return c == ' ' || c == '"';
}

static bool
has_word(struct idem_bytes label, const char *word)
{
	const char *text = label.data;
	size_t len = strlen(word);

	for (size_t i = 0; i + len <= label.len; i++)
		if ((i == 0 || is_border(text[i - 1])) && memcmp(text + i, word, len) == 0 &&
		    (i + len == label.len || is_border(text[i + len])))
			return true;
	return false;
}

/* A scan may bring one key twice. */
static bool
found(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct search *search = data;

	if (has_word(show_label(cell), search->word) &&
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
	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return EXIT_STORE;
	}
	if (search.count > 1) {
		say("several keys have that label, as when a retry came with another scope: \"idem list "
		    "--label KEY\" "
		    "lists them, and \"idem get --id ID\" shows one");
		return EXIT_NO;
	}
	if (search.count == 1)
		*id = search.id;
	return EXIT_DONE;
}

int
command_get(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct client client;
	struct idem_id id;
	struct idem_io io;
	int code = EXIT_DONE;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0 || !key_id(&arguments.key, &id))
		return EXIT_USAGE;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	if (!arguments.key.is_id && !arguments.key.scope_given)
		code = look_among_labels(&client, arguments.key.key, &id);
	if (code == EXIT_DONE) {
		code = show(&client, &arguments, &id, &io);
		client_forget(&client, &io);
	}
	client_close(&client);
	return code;
}
