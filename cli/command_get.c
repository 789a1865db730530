/* idem get: one key, and what is recorded for it. */
#include <stdio.h>
#include <stdlib.h>

#include "command.h"
#include "say.h"
#include "show.h"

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
	"is recorded.\vExits with 1 if there is no such key, and 3 if the store cannot be used or the "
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
show(struct session *session, const struct arguments *arguments, const struct idem_id *id, struct idem_io *io)
{
	struct idem_response response;
	int rc = session_look(session, id, true, io);

	if (rc != IDEM_OK) {
		session_complain(session, rc);
		return EXIT_STORE;
	}
	if (io->seen.state == IDEM_ABSENT) {
		say_no_such_key(&arguments->key);
		return EXIT_NO;
	}
	if (io->seen.state != IDEM_STORED)
		return print(arguments, id, &io->seen, NULL) ? EXIT_DONE : EXIT_STORE;
	if (session_tell_encrypted(session, &io->seen)) {
		(void)print(arguments, id, &io->seen, NULL); /* it fails either way */
		return EXIT_STORE;
	}
	rc = idem_response_decode(io->seen.payload, &response);
	if (rc == IDEM_OK)
		return print(arguments, id, &io->seen, &response) ? EXIT_DONE : EXIT_STORE;
	say("its record cannot be read: %s", idem_strerror(rc));
	return EXIT_STORE;
}

int
command_get(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct session session;
	struct idem_id id;
	struct idem_io io;
	int code;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0 || !key_id(&arguments.key, &id))
		return EXIT_USAGE;
	if (!session_open(&session, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	code = show(&session, &arguments, &id, &io);
	session_forget(&session, &io);
	session_close(&session);
	return code;
}
