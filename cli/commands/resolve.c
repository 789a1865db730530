/* idem resolve: somebody has found out what became of a request in doubt. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/command.h"
#include "io/http_message.h"
#include "io/message.h"
#include "io/show.h"

enum { OPTION_DONE = 512, OPTION_RETRY, OPTION_TTL, OPTION_FORCE, OPTION_REPLACE };

struct arguments {
	struct store_arguments store;
	struct key_arguments key;
	const char *done;
	bool retry, yes, force, replace;
	uint64_t ttl_ms;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		state->child_inputs[1] = &arguments->key;
		arguments->ttl_ms = 86400000;
		return 0;
	case OPTION_DONE:
		arguments->done = argument;
		return 0;
	case OPTION_RETRY:
		arguments->retry = true;
		return 0;
	case OPTION_TTL:
		if (!read_time(argument, &arguments->ttl_ms) || arguments->ttl_ms == 0)
			argp_error(state, "--ttl: \"%s\" is no time, as 90s, 15m, 24h or 7d are", argument);
		return 0;
	case OPTION_FORCE:
		arguments->force = true;
		return 0;
	case OPTION_REPLACE:
		arguments->replace = true;
		return 0;
	case 'y':
		arguments->yes = true;
		return 0;
	case ARGP_KEY_END:
		if ((arguments->done != NULL) == arguments->retry)
			argp_error(state, "was it executed? Say --done FILE or --retry");
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"done", OPTION_DONE, "FILE", 0,
         "It was executed: retries get the response in FILE, as curl -i prints one; \"-\": standard input",
         0},
	{"retry", OPTION_RETRY, NULL, 0,
         "It was not executed: the key is forgotten, and the next request with it is executed, whatever its "
         "body, as attempt 1",
         0},
	{"ttl", OPTION_TTL, "TIME", 0, "With --done: how long the response is kept (24h)", 0},
	{"force", OPTION_FORCE, NULL, 0,
         "With --done: take a response that is no final answer, such as 401 or 502", 0},
	{"replace", OPTION_REPLACE, NULL, 0, "Correct a key that is done: its recorded response is lost", 0},
	{"yes", 'y', NULL, 0, "Do not ask", 0},
	{0},
};

static const struct argp_child children[] = {{&store_argp, 0, NULL, 0}, {&key_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"KEY",
	"Ends the doubt about a key, after somebody has looked in the backend whether its request was "
	"executed.\vExits "
	"with 1 if the key is not in doubt or it was not agreed, and 3 if the store cannot be used.",
	children,
	NULL,
	NULL,
};

/* All of a file; from malloc(3).  NULL, said why. */
static char *
read_file(const char *name, size_t *ret_len)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
	size_t len = 0, cap = 65536;
	char *bytes = malloc(cap), *more;

	if (file == NULL || bytes == NULL) {
		say("%s: %s", name, strerror(errno));
		free(bytes);
		return NULL;
	}
	while ((len += fread(bytes + len, 1, cap - len, file)) == cap && cap < IDEM_PAYLOAD_MAX) {
		more = realloc(bytes, 2 * cap);
		if (more == NULL)
			break;
		bytes = more;
		cap *= 2;
	}
	if (ferror(file) || len == cap) {
		say("%s: %s", name, ferror(file) ? strerror(errno) : "it is too long");
		free(bytes);
		bytes = NULL;
	}
	if (file != stdin)
		(void)fclose(file);
	*ret_len = len;
	return bytes;
}

static int
swap(struct client *client, const struct idem_id *id, const struct idem_cell *cell, struct idem_cell *write)
{
	bool applied;
	int rc = client_swap(client, id, cell, write, &applied);

	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return EXIT_STORE;
	}
	if (applied) {
		(void)puts("resolved");
		return EXIT_DONE;
	}
	say("it has changed meanwhile, and was not resolved: look again");
	return EXIT_NO;
}

/* Its status and the first line of its body. */
static void
preview(const char *name, struct idem_bytes record)
{
	struct idem_response response;
	const unsigned char *body;
	char line[100];
	size_t len = 0;

	if (idem_response_decode(record, &response) != IDEM_OK) {
		say("%s: it cannot be read", name);
		return;
	}
	body = response.body.data;
	for (size_t i = 0; i < response.body.len && len < sizeof line && (len == 0 || body[i] != '\n'); i++)
		if (body[i] != '\r' && body[i] != '\n')
			line[len++] = (char)(body[i] < 0x20 || body[i] >= 0x7f ? '?' : body[i]);
	say("%s: status %u, %zu bytes: %.*s", name, response.status, response.body.len, (int)len, line);
}

static bool
is_final(enum idem_judgement judgement)
{
	if (judgement == IDEM_JUDGED_EXECUTED || judgement == IDEM_JUDGED_REFUSED)
		return true;
	say("that is no final answer, and a gateway would not keep it: save the response of the execution, "
	    "or say --force");
	return false;
}

static int
resolve_done(struct client *client, const struct arguments *arguments, const struct idem_id *id,
             const struct idem_cell *cell)
{
	struct idem_cell write = *cell;
	struct idem_bytes text;
	size_t len;
	char *bytes = read_file(arguments->done, &text.len);
	enum idem_judgement judgement;
	void *record;
	int code = EXIT_NO;

	if (bytes == NULL)
		return EXIT_USAGE;
	text.data = bytes;
	record = http_message_record(arguments->done, text, show_label(cell), &len, &judgement);
	free(bytes);
	if (record == NULL)
		return EXIT_USAGE;
	write.state = IDEM_STORED;
	write.retain_ms = arguments->ttl_ms;
	write.payload = (struct idem_bytes){record, len};
	preview(arguments->done, write.payload);
	if (!arguments->force && !is_final(judgement))
		code = EXIT_USAGE;
	else if (agreed(arguments->yes,
	                "Its request was executed, and retries are to get the response in %s?",
	                arguments->done))
		code = swap(client, id, cell, &write);
	free(record);
	return code;
}

/*
 * Without a key file the response would be stored in plain text.  A file that lacks the claim's encryption
 * key may be the wrong one, or that key may have been removed since.
 */
static bool
may_record(const struct client *client, const struct idem_cell *cell)
{
	if (!client_tell_encrypted(client, cell))
		return true;
	if (client->keyring != NULL)
		say("gateways can replay the response only if they have the first key of this key_file");
	return client->keyring != NULL;
}

static int
resolve(struct client *client, const struct arguments *arguments, const struct idem_id *id,
        const struct idem_cell *cell)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};

	if (cell->state == IDEM_ABSENT) {
		say_no_such_key(&arguments->key);
		return EXIT_NO;
	}
	if (cell->state == IDEM_STORED && arguments->replace) {
		preview("recorded so far", cell->payload);
	} else if (strcmp(show_state(cell), "in_doubt") != 0) {
		say("it is not in doubt: it is %s%s", show_state(cell),
		    cell->state == IDEM_STORED ? "; --replace corrects a wrong resolution" : "");
		return EXIT_NO;
	}
	if (arguments->done != NULL)
		return may_record(client, cell) ? resolve_done(client, arguments, id, cell) : EXIT_STORE;
	if (cell->state == IDEM_STORED)
		say("if that response came from the backend, the request will be executed a second time");
	return agreed(arguments->yes, "Its request was not executed, and the next retry is to be?")
	               ? swap(client, id, cell, &nothing)
	               : EXIT_NO;
}

static int
look_and_resolve(struct client *client, const struct arguments *arguments, const struct idem_id *id)
{
	struct idem_io io;
	int rc = client_look(client, id, true, &io), code = EXIT_STORE;

	if (rc == IDEM_OK)
		code = resolve(client, arguments, id, &io.seen);
	else
		client_complain(client, rc);
	client_forget(client, &io);
	return code;
}

int
command_resolve(int argc, char **argv)
{
	struct arguments arguments = {0};
	struct client client;
	struct idem_id id;
	int code;

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0 || !key_id(&arguments.key, &id))
		return EXIT_USAGE;
	if (!client_open(&client, arguments.store.uri, arguments.store.timeout_ms))
		return EXIT_STORE;
	code = look_and_resolve(&client, &arguments, &id);
	client_close(&client);
	return code;
}
