/* What the arguments of the commands have in common. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/command.h"
#include "io/message.h"
#include "stores/options.h"

#define SCOPE_MAX 65536

bool
read_time(const char *text, uint64_t *ret_ms)
{
	static const struct {
		const char *unit;
		uint64_t ms;
	} units[] = {{"", 1000}, {"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}};
	char *end;
	unsigned long long value;

	errno = 0;
	value = strtoull(text, &end, 10);
	if (errno != 0 || text[0] < '0' || text[0] > '9' || value > UINT32_MAX)
		return false;
	for (size_t i = 0; i < sizeof units / sizeof *units; i++)
		if (strcmp(end, units[i].unit) == 0) {
			*ret_ms = value * units[i].ms;
			return true;
		}
	return false;
}

size_t
byte_order_mark_len(const char *text, size_t len)
{
	return len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

/* ---- which store ---- */

#define TIMEOUT_MS 5000

enum { OPTION_TIMEOUT = 256, OPTION_SCOPE_FILE, OPTION_ID };

/* The environment's is the one that is meant if nothing is said. */
static void
take_store(struct store_arguments *arguments, char *uri, struct argp_state *state)
{
	if (arguments->said)
		argp_error(state, "one store, please: \"%s\" is one too many", uri);
	arguments->uri = uri;
	arguments->said = true;
}

/* Its URI may be the one of nginx' configuration, with a timeout; --timeout goes before that. */
static void
want_store(struct store_arguments *arguments, const char *how, const struct argp_state *state)
{
	uint64_t timeout_ms = TIMEOUT_MS;
	char why[256];

	if (arguments->uri == NULL || arguments->uri[0] == '\0')
		argp_error(state, "which store? %s, or set IDEM_STORE_URI", how);
	if (idem_take_timeout(arguments->uri, &timeout_ms, why, sizeof why) != IDEM_OK)
		argp_error(state, "%s", why);
	if (arguments->timeout_ms == 0)
		arguments->timeout_ms = timeout_ms;
}

static error_t
parse_store(int key, char *argument, struct argp_state *state)
{
	struct store_arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		arguments->uri = getenv("IDEM_STORE_URI");
		arguments->timeout_ms = 0;
		return 0;
	case 's':
		take_store(arguments, argument, state);
		return 0;
	case OPTION_TIMEOUT:
		if (!read_time(argument, &arguments->timeout_ms) || arguments->timeout_ms == 0)
			argp_error(state, "--timeout: \"%s\" is no time, as 500ms or 5s are", argument);
		return 0;
	case ARGP_KEY_SUCCESS:
		want_store(arguments, "Say --store URI", state);
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option store_options[] = {
	{NULL, 0, NULL, 0, "Which store:", 1},
	{"store", 's', "URI", 0,
         "The store, as nginx.conf has it, with ?key_file=FILE if it is encrypted; the environment variable "
         "IDEM_STORE_URI is the default",
         1},
	{"timeout", OPTION_TIMEOUT, "TIME", 0, "How long to wait for a server (5s)", 1},
	{0},
};

static error_t
parse_place(int key, char *argument, struct argp_state *state)
{
	switch (key) {
	case ARGP_KEY_ARG:
		take_store(state->input, argument, state);
		return 0;
	case ARGP_KEY_SUCCESS:
		want_store(state->input, "Give its URI", state);
		return 0;
	default:
		return parse_store(key, argument, state);
	}
}

const struct argp store_argp = {.options = store_options, .parser = parse_store};
const struct argp store_place_argp = {.options = store_options, .parser = parse_place};

/* ---- which key ---- */

bool
read_hex(const char *text, uint8_t *bytes, size_t max, size_t *ret_len)
{
	static const char digits[] = "0123456789abcdef";
	size_t len = strlen(text);

	if (len % 2 != 0 || len / 2 > max)
		return false;
	for (size_t i = 0; i < len; i++) {
		const char *digit = strchr(digits, text[i]);

		if (digit == NULL)
			return false;
		bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | (digit - digits));
	}
	*ret_len = len / 2;
	return true;
}

/* Removes what editors add. */
static size_t
trim_scope(char *text, size_t len)
{
	size_t mark = byte_order_mark_len(text, len);

	while (len > mark && (text[len - 1] == '\n' || text[len - 1] == '\r'))
		len--;
	memmove(text, text + mark, len - mark);
	return len - mark;
}

/* Free it. */
static char *
read_scope_file(const char *name, size_t *ret_len)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "r");
	char *text = file != NULL ? malloc(SCOPE_MAX) : NULL;

	if (text == NULL) {
		say("%s: %s", name, strerror(errno));
		return NULL;
	}
	*ret_len = fread(text, 1, SCOPE_MAX, file);
	if (ferror(file) || *ret_len == SCOPE_MAX) {
		say("%s: %s", name, ferror(file) ? strerror(errno) : "it is too long for a scope");
		free(text);
		text = NULL;
	} else if (*ret_len >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0)) {
		say("%s: it is UTF-16: save the file as UTF-8", name);
		free(text);
		text = NULL;
	} else {
		*ret_len = trim_scope(text, *ret_len);
	}
	if (file != stdin)
		(void)fclose(file);
	return text;
}

static bool
make_id(struct idem_bytes scope, const struct idem_key *key, struct idem_id *ret_id)
{
	if (idem_id_make(scope, key, ret_id) == IDEM_OK)
		return true;
	say("out of memory");
	return false;
}

static bool
id_in_scope(const struct key_arguments *arguments, const struct idem_key *key, struct idem_id *ret_id)
{
	struct idem_bytes scope = {arguments->scope, strlen(arguments->scope)};
	char *text;
	bool made;

	if (arguments->scope_file == NULL)
		return make_id(scope, key, ret_id);
	text = read_scope_file(arguments->scope_file, &scope.len);
	if (text == NULL)
		return false;
	scope.data = text;
	made = make_id(scope, key, ret_id);
	free(text);
	return made;
}

bool
key_id(const struct key_arguments *arguments, struct idem_id *ret_id)
{
	static const struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	struct idem_bytes text = {arguments->key, strlen(arguments->key)};
	enum idem_key_fault fault;
	struct idem_key key;
	char why[160];
	size_t len;

	if (arguments->is_id) {
		if (read_hex(arguments->key, ret_id->b, sizeof ret_id->b, &len) && len == sizeof ret_id->b)
			return true;
		say("\"%s\" is no id: it has 64 hexadecimal digits, as the error log and \"idem list\" have "
		    "it",
		    arguments->key);
		return false;
	}
	fault = idem_key_parse(&rules, text, &key);
	if (fault == IDEM_KEY_OK)
		return id_in_scope(arguments, &key, ret_id);
	(void)idem_key_fault_text(fault, &rules, why, sizeof why);
	say("%s", why);
	return false;
}

void
say_no_such_key(const struct key_arguments *arguments)
{
	struct idem_id id = {0};
	size_t len;

	if (arguments->is_id)
		say("no such key: it never came, or its time is over");
	else if (read_hex(arguments->key, id.b, sizeof id.b, &len) && len == sizeof id.b)
		say("no such key: if it is an id, as \"idem list\" has it, say --id");
	else
		say("no such key: it never came, or its time is over, or its scope is another one: say "
		    "--scope, or search with \"idem list --label KEY\" and say --id");
}

bool
scope_id(const struct key_arguments *arguments, uint8_t ret_half[IDEM_ID_LEN / 2])
{
	struct idem_key any = {.len = 1, .text = "-"};
	struct idem_id id;

	if (!id_in_scope(arguments, &any, &id))
		return false;
	memcpy(ret_half, id.b, IDEM_ID_LEN / 2);
	return true;
}

static error_t
parse_key(int key, char *argument, struct argp_state *state)
{
	struct key_arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		arguments->scope = "";
		return 0;
	case 'c':
		arguments->scope = argument;
		arguments->scope_given = true;
		return 0;
	case OPTION_SCOPE_FILE:
		arguments->scope_file = argument;
		arguments->scope_given = true;
		return 0;
	case OPTION_ID:
		arguments->is_id = true;
		return 0;
	case ARGP_KEY_ARG:
		if (arguments->key != NULL)
			argp_error(state, "one KEY, please: \"%s\" is one too many", argument);
		arguments->key = argument;
		return 0;
	case ARGP_KEY_END:
		if (arguments->key == NULL)
			argp_error(state, "which key?");
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option key_options[] = {
	{NULL, 0, NULL, 0, "Which key:", 2},
	{"scope", 'c', "TEXT", 0,
         "Whose key: what idempotency_scope came to for that request; by default its Authorization field, "
         "whole. "
         "Others see a process's arguments: --scope-file keeps a secret",
         2},
	{"scope-file", OPTION_SCOPE_FILE, "FILE", 0,
         "The scope is in that file; \"-\": it comes on standard input", 2},
	{"id", OPTION_ID, NULL, 0,
         "KEY is an id: 64 hexadecimal digits, as in the error log and from idem list", 2},
	{0},
};

const struct argp key_argp = {.options = key_options, .parser = parse_key};
