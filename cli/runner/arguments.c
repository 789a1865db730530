/* The arguments that several commands share: which store, which key, which keys. */
#include "runner/arguments.h"

#include <stdlib.h>
#include <string.h>

#include "io/home.h"
#include "io/message.h"
#include "io/secrets.h"
#include "io/text.h"
#include "serve/serve.h"

#define SCOPE_MAX 65536

enum {
	OPTION_TIMEOUT = 256,
	OPTION_SCOPE_FILE,
	OPTION_NAMESPACE,
	OPTION_ID,
	OPTION_PART,
	OPTION_NOCASE,
	OPTION_ST,
	OPTION_STATE,
	OPTION_OLDER,
	OPTION_PREFIX,
	OPTION_LABEL,
	OPTION_CAUSE,
	OPTION_BACKEND,
	OPTION_SINCE,
	OPTION_UNTIL,
	OPTION_CONFIG
};

/* ---- which store ---- */

void
take_timeout(const char *text, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	if (!idem_read_time(text, &arguments->timeout_ms) || arguments->timeout_ms == 0)
		argp_error(state, "--timeout: \"%s\" is not a time, such as 500ms or 5s", text);
}

/* The environment's is the one that is meant if nothing is said. */
static void
take_store(struct arguments *arguments, const char *uri, struct argp_state *state)
{
	/* After --scope Bearer TOKEN without quotes, this word is the token. */
	if (arguments->scope != NULL && strchr(uri, ':') == NULL)
		argp_error(state, "the argument after the value of --scope is not a store's URI: if the "
		                  "scope has spaces, put it in quotes");
	if (arguments->uri_given)
		argp_error(state, "unexpected argument \"%s\": give only one store", PUBLIC_ADDRESS(uri));
	arguments->uri = uri;
	arguments->uri_given = true;
}

/* In a gateway's container, the commands find the gateway's store. */
static void
take_gateways_store(struct arguments *arguments, const struct argp_state *state)
{
	static struct serve gateway; /* the URI lives as long as the process */
	const char *file = getenv("IDEM_SERVE_STORE_FILE");

	arguments->uri = getenv("IDEM_SERVE_STORE");
	if (arguments->uri != NULL &&
	    !(serve_has_form("store", arguments->uri) && secrets_remember(arguments->uri)))
		argp_failure(state, EXIT_USAGE, 0, "cannot read IDEM_SERVE_STORE");
	if (arguments->uri != NULL || file == NULL || file[0] == '\0')
		return;
	if (!secrets_remember(file) || !serve_set_from_file(&gateway, "store", file))
		argp_failure(state, EXIT_USAGE, 0, "cannot read IDEM_SERVE_STORE_FILE");
	arguments->uri = gateway.store;
}

const char *
read_store_of(const char *config, const struct argp_state *state)
{
	static struct serve gateway; /* the URI lives as long as the process */

	if (!serve_load(&gateway, config) || !serve_choose_store(&gateway))
		argp_failure(state, EXIT_USAGE, 0, "cannot take the store from %s", config);
	serve_say_notes(&gateway);
	return gateway.store;
}

/* Parses the store's URI.  --timeout overrides the timeout in it. */
static void
want_store(struct arguments *arguments, const char *how, const struct argp_state *state)
{
	static char *expanded; /* the URI lives as long as the process */
	struct store_uri *store = &arguments->store;
	char why[REASON_MAX];

	if (arguments->config != NULL && arguments->uri_given)
		argp_error(state, "give either a store or --config");
	if (arguments->config == NULL && arguments->uri == NULL)
		take_gateways_store(arguments, state);
	/* An empty URI is a script's mistake, and must not select another store. */
	if (arguments->config == NULL && arguments->uri == NULL)
		arguments->config = serve_find_config();
	if (arguments->config != NULL)
		arguments->uri = read_store_of(arguments->config, state);
	if (arguments->uri == NULL || arguments->uri[0] == '\0')
		argp_error(state,
		           "no store given: %s, or set IDEM_STORE_URI; --config FILE takes the store of a "
		           "gateway",
		           how);
	if (!set_text(&expanded, "%s", arguments->uri) || !home_expand_store(&expanded))
		exit(EXIT_USAGE);
	arguments->uri = expanded;
	/* The command reports other faults, with another exit code.  To the doctor it may be a file's name.
	 */
	if (idem_uri_parse(arguments->uri, store, &arguments->fault) != IDEM_OK &&
	    (arguments->fault.type == URI_FAULT_TIMEOUT || arguments->fault.type == URI_FAULT_NESTED)) {
		idem_uri_explain(&arguments->fault, why, sizeof why);
		argp_error(state, "%s", why);
	}
	store->is_hurried = arguments->timeout_ms != 0;
	if (arguments->timeout_ms == 0)
		arguments->timeout_ms = store->timeout_ms != 0 ? store->timeout_ms : DEFAULT_TIMEOUT_MS;
	store->timeout_ms = arguments->timeout_ms;
}

bool
has_valid_store(const struct arguments *arguments)
{
	if (arguments->store.kind == NULL)
		client_explain(&arguments->fault);
	return arguments->store.kind != NULL;
}

static error_t
parse_store(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		arguments->uri = getenv("IDEM_STORE_URI");
		return 0;
	case 's':
		take_store(arguments, argument, state);
		return 0;
	case OPTION_CONFIG:
		arguments->config = argument;
		return 0;
	case OPTION_TIMEOUT:
		take_timeout(argument, state);
		return 0;
	case ARGP_KEY_SUCCESS:
		want_store(arguments, "pass --store URI", state);
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option store_options[] = {
	{NULL, 0, NULL, 0, "Store:", 1},
	{"store", 's', "URI", 0,
         "Use this store. Give the same URI as your gateways, with ?key_file=FILE if it is encrypted "
         "(default: $IDEM_STORE_URI)",
         1},
	{"config", OPTION_CONFIG, "FILE", 0,
         "Use the store of the gateway that FILE configures (default, if no store is given: ./idem.conf)", 1},
	{"timeout", OPTION_TIMEOUT, "TIME", 0,
         "Wait at most TIME for the store (default: 10s to connect, then 5s for each answer)", 1},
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
		want_store(state->input, "pass its URI", state);
		return 0;
	default:
		return parse_store(key, argument, state);
	}
}

const struct argp store_argp = {.options = store_options, .parser = parse_store};
const struct argp store_place_argp = {.options = store_options, .parser = parse_place};

/* ---- which key ---- */

/* Removes what editors add. */
static struct idem_bytes
trim_scope(const char *text, size_t len)
{
	size_t mark = byte_order_mark_len(text, len);

	while (len > mark && (text[len - 1] == '\n' || text[len - 1] == '\r'))
		len--;
	if (len > mark && (text[len - 1] == ' ' || text[len - 1] == '\t'))
		say("the file of --scope-file ends with a space, which counts as part of the scope");
	return (struct idem_bytes){text + mark, len - mark};
}

/* For "idem serve", -c names the configuration file. */
static void
take_scope_text(struct arguments *arguments, const char *text)
{
	const char *extension = strrchr(text, '.');

	if (extension != NULL && strcmp(extension, ".conf") == 0)
		say("in this command, -c means --scope, so only the keys of a caller named \"%s\" are "
		    "selected; to read that file, pass --config",
		    text);
	arguments->scope = text;
}

static bool
id_in_scope(const struct arguments *arguments, struct idem_key *key, struct idem_id *ret_id)
{
	const char *space = arguments->key_space != NULL ? arguments->key_space : "";
	const char *scope = arguments->scope != NULL ? arguments->scope : "";
	size_t len = strlen(scope);
	bool made = false;
	char *text;

	if (idem_key_add_namespace(key, (struct idem_bytes){space, strlen(space)}, NULL) != IDEM_OK)
		return out_of_memory();
	if (arguments->scope_file == NULL)
		return idem_id_make((struct idem_bytes){scope, len}, key, ret_id) == IDEM_OK ||
		       out_of_memory();
	text = read_file(arguments->scope_file, SCOPE_MAX, "the file is too large for a scope", &len);
	if (text == NULL)
		return false;
	if (len >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0))
		say("%s: the file is UTF-16: save it as UTF-8", arguments->scope_file);
	else
		made = idem_id_make(trim_scope(text, len), key, ret_id) == IDEM_OK || out_of_memory();
	free(text);
	return made;
}

bool
named_key(const struct arguments *arguments, struct idem_key *ret_key)
{
	char why[REASON_MAX];

	if (idem_key_from_name(&arguments->key, ret_key, why, sizeof why) == IDEM_OK)
		return true;
	say("%s", why);
	return false;
}

bool
key_id(const struct arguments *arguments, struct idem_id *ret_id)
{
	struct idem_key key;
	size_t len;

	if (!arguments->is_id)
		return named_key(arguments, &key) && id_in_scope(arguments, &key, ret_id);
	if (idem_read_hex(arguments->key.text, ret_id->b, sizeof ret_id->b, &len) && len == sizeof ret_id->b)
		return true;
	say("\"%s\" is not an id: an id has 64 hexadecimal digits, as in the error log and \"idem list\"",
	    arguments->key.text);
	return false;
}

static bool
is_uuid_with_capitals(const char *text)
{
	static const struct idem_key_rules rules = {IDEM_KEY_LENIENT, IDEM_KEY_UUID, 1, IDEM_KEY_MAX};
	struct idem_key key;

	return strpbrk(text, "ABCDEF") != NULL &&
	       idem_key_parse(&rules, (struct idem_bytes){text, strlen(text)}, &key) == IDEM_KEY_OK;
}

void
say_no_such_key(const struct arguments *arguments)
{
	struct idem_id id = {0};
	size_t len;

	if (arguments->is_id)
		say("no such key: it was never used, or has expired");
	else if (idem_read_hex(arguments->key.text, id.b, sizeof id.b, &len) && len == sizeof id.b)
		say("no such key: if this is an id from \"idem list\", pass --id");
	else
		say("no such key: it was never used, has expired, or has another scope: pass --scope, or "
		    "search with \"idem list --label KEY\" and pass --id");
	if (!arguments->key.nocase && is_uuid_with_capitals(arguments->key.text))
		say("if the gateway has \"idempotency_key_format uuid nocase\", pass --nocase");
}

static void
take_part(struct arguments *arguments, const char *text, struct argp_state *state)
{
	if (text[0] == '\0')
		argp_error(state, "--part: a part cannot be empty");
	else if (arguments->key.part_count == IDEM_KEY_PARTS_MAX)
		argp_error(state, "--part: a key has at most %d parts", IDEM_KEY_PARTS_MAX);
	else
		arguments->key.parts[arguments->key.part_count++] = (struct idem_bytes){text, strlen(text)};
}

static error_t
parse_parts(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case OPTION_PART:
		take_part(arguments, argument, state);
		return 0;
	case OPTION_NOCASE:
		arguments->key.nocase = true;
		return 0;
	case ARGP_KEY_END:
		if (arguments->key.part_count == 1)
			argp_error(state, "--part: give it once for every part of the key; if the key has "
			                  "only one part, pass it as KEY instead");
		if (arguments->key.part_count > 0 && (arguments->key.text != NULL || arguments->is_id))
			argp_error(state, "--part replaces KEY: give only one of them");
		if (arguments->key.part_count > 0)
			arguments->key.text = arguments->key.parts[arguments->key.part_count - 1].data;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option parts_options[] = {
	{"part", OPTION_PART, "TEXT", 0,
         "If idempotency_key builds the key from several values, give each value with --part, in the same "
         "order",
         2},
	{"nocase", OPTION_NOCASE, NULL, 0,
         "Ignore the key's case, as \"idempotency_key_format uuid "
         "nocase\" does",
         2},
	{0},
};

const struct argp parts_argp = {.options = parts_options, .parser = parse_parts};

static void
note_filter(struct arguments *arguments, int key, const char *name)
{
	unsigned bit = 1U << (key - OPTION_TIMEOUT);

	if (arguments->filters_seen & bit)
		arguments->repeated = name;
	arguments->filters_seen |= bit;
}

static error_t
parse_key(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	if (key == 'c' || key == OPTION_SCOPE_FILE)
		note_filter(arguments, OPTION_SCOPE_FILE, "scope");
	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = arguments;
		return 0;
	case 'c':
		take_scope_text(arguments, argument);
		return 0;
	case OPTION_SCOPE_FILE:
		arguments->scope_file = argument;
		return 0;
	case OPTION_NAMESPACE:
		arguments->key_space = argument;
		return 0;
	case OPTION_ID:
		arguments->is_id = true;
		return 0;
	case ARGP_KEY_ARG:
		if (arguments->key.text != NULL)
			argp_error(state, "too many arguments: give one KEY, pass the store as --store URI, "
			                  "and put a scope with spaces in quotes");
		arguments->key.text = argument;
		return 0;
	case ARGP_KEY_END:
		if (arguments->key.text == NULL && !arguments->filter_given)
			argp_error(state, "no KEY given");
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option key_options[] = {
	{NULL, 0, NULL, 0, "Key:", 2},
	{"scope", 'c', "TEXT", 0,
         "Give the key's scope: the value of idempotency_scope for its request, by default the whole "
         "Authorization header. Other users can see arguments, so use --scope-file for credentials",
         2},
	{"scope-file", OPTION_SCOPE_FILE, "FILE", 0, "Read the scope from FILE (\"-\" for standard input)",
         2},
	{"namespace", OPTION_NAMESPACE, "TEXT", 0,
         "If the route sets idempotency_namespace, give its value for the request. With the contract acp, "
         "that is the path",
         2},
	{"id", OPTION_ID, NULL, 0,
         "Treat KEY as an id: 64 hexadecimal digits, as in the error log and idem list", 2},
	{0},
};

static const struct argp_child key_children[] = {{.argp = &parts_argp}, {0}};

const struct argp key_argp = {.options = key_options, .parser = parse_key, .children = key_children};

/* ---- which keys ---- */

static error_t
take_filter(const struct argp_option *option, int key, const char *text, struct argp_state *state)
{
	struct arguments *arguments = state->input;
	const char *fault;

	while (option->doc != NULL && (option->name == NULL || option->key != key))
		option++;
	if (option->doc == NULL)
		return ARGP_ERR_UNKNOWN;
	note_filter(arguments, key, option->name);
	fault = idem_filter_set(&arguments->filter, option->name, text);
	if (fault != NULL)
		argp_error(state, "--%s: \"%s\" %s", option->name, text, fault);
	arguments->filter_given = true;
	return 0;
}

/* The first half of an id depends on the scope alone. */
static void
take_scope(struct arguments *arguments, struct argp_state *state)
{
	struct idem_key any = {.len = 1, .text = "-"};
	struct idem_id id = {0};

	if (arguments->scope == NULL && arguments->scope_file == NULL)
		return;
	if (arguments->filter.prefix_len > 0)
		argp_error(state, "--scope and --prefix cannot be combined: give one of them");
	if (!id_in_scope(arguments, &any, &id))
		argp_failure(state, EXIT_USAGE, 0, "cannot read the scope");
	arguments->filter.prefix_len = IDEM_ID_LEN / 2;
	memcpy(arguments->filter.prefix, id.b, IDEM_ID_LEN / 2);
}

static const struct argp doubt_filter_argp;

static error_t
parse_doubt_filter(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	if (key == ARGP_KEY_END && arguments->filter_given)
		take_scope(arguments, state);
	if ((key == OPTION_CAUSE && arguments->filter.cause != NULL) ||
	    (key == OPTION_BACKEND && arguments->filter.backend != NULL))
		argp_error(state, "give only one --cause and one --backend");
	return take_filter(doubt_filter_argp.options, key, argument, state);
}

static const struct argp_option doubt_filter_options[] = {
	{NULL, 0, NULL, 0, "Filters:", 3},
	{"older", OPTION_OLDER, "TIME", 0,
         "Select keys that have not changed for TIME, such as 90s, 15m, 24h or 7d", 3},
	{"label", OPTION_LABEL, "TEXT", 0,
         "Select keys whose label contains TEXT. \"idem resolve\" matches only whole words", 3},
	{"cause", OPTION_CAUSE, "CAUSE", 0, "Select doubts with this cause, such as timeout or status-503",
         3},
	{"backend", OPTION_BACKEND, "ADDRESS", 0,
         "Select doubts whose request went to this IP address, with or without its port", 3},
	{"since", OPTION_SINCE, "WHEN", 0,
         "Select doubts that began at WHEN or later: a date such as 2026-03-01T14:05:09Z, or a time ago such "
         "as 15m",
         3},
	{"until", OPTION_UNTIL, "WHEN", 0, "Select doubts that began at WHEN or earlier", 3},
	{"c", OPTION_CAUSE, "CAUSE", OPTION_HIDDEN, NULL, 3}, /* stays short for --cause */
	{0},
};

static const struct argp doubt_filter_argp = {.options = doubt_filter_options, .parser = parse_doubt_filter};

static error_t
parse_filter(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case 'c':
		take_scope_text(arguments, argument);
		break;
	case OPTION_SCOPE_FILE:
		arguments->scope_file = argument;
		break;
	case ARGP_KEY_INIT:
		state->child_inputs[0] = arguments;
		return 0;
	default:
		return take_filter(filter_argp.options, key, argument, state);
	}
	arguments->filter_given = true;
	return 0;
}

static const struct argp_option filter_options[] = {
	{"state", OPTION_STATE, "STATE", 0, "Select keys in this state: running, done or in_doubt", 3},
	{"scope", 'c', "TEXT", 0, "Select keys with this scope, which by default is an Authorization header",
         3},
	{"scope-file", OPTION_SCOPE_FILE, "FILE", 0, "Read the scope from FILE (\"-\" for standard input)",
         3},
	{"prefix", OPTION_PREFIX, "HEX", 0,
         "Select keys whose id starts with HEX; the first 32 digits identify the scope", 3},
	{0},
};

static const struct argp_child filter_children[] = {{.argp = &doubt_filter_argp}, {0}};

const struct argp filter_argp = {
	.options = filter_options, .parser = parse_filter, .children = filter_children};

static error_t
parse_resolve_filter(int key, char *argument, struct argp_state *state)
{
	return key == OPTION_ST ? parse_store('s', argument, state) : parse_filter(key, argument, state);
}

static const struct argp_option resolve_filter_options[] = {
	{"state", OPTION_STATE, "STATE", 0, "Select keys in this state, which must be in_doubt", 3},
	{"st", OPTION_ST, "URI", OPTION_HIDDEN, NULL, 3}, /* stays short for --store */
	{0},
};

const struct argp resolve_filter_argp = {
	.options = resolve_filter_options, .parser = parse_resolve_filter, .children = filter_children};
