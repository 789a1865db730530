/* The command line of idem check. */
#include "check/options.h"

#include <ctype.h>
#include <string.h>

#include "check/gateway.h"
#include "check/pasted.h"
#include "check/unique.h"
#include "io/secrets.h"
#include "io/text.h"

enum {
	OPTION_DATA_RAW = 256,
	OPTION_DATA_BINARY,
	OPTION_DATA_URLENCODE,
	OPTION_BEARER,
	OPTION_URL,
	OPTION_CACERT,
	OPTION_PRIVATE_KEY,
	OPTION_COUNT,
	OPTION_SETTLE,
	OPTION_OTHER_CALLER,
	OPTION_RENEWED,
	OPTION_OTHER_DATA,
	OPTION_CONFIG,
	OPTION_CONTRACT,
	OPTION_KEY_IN,
	OPTION_JSON,
	OPTION_IGNORED,
};

static const struct argp_option options_table[] = {
	{NULL, 0, NULL, 0, "The request, as for curl:", 1},
	{"request", 'X', "METHOD", 0, "The method (default: POST)", 1},
	{"header", 'H', "HEADER|@FILE", 0,
         "A header, or a file with one on each line, which keeps credentials out of the process list. If "
         "you give an idempotency key, the check sends its own keys instead",
         1},
	{"data", 'd', "DATA|@FILE", 0,
         "The body. In any body, a header or the URL, " UNIQUE
         " becomes ten digits that are new for each operation, and the same in its retries",
         1},
	{"data-raw", OPTION_DATA_RAW, "DATA", 0, "The body, even if it begins with @", 1},
	{"data-binary", OPTION_DATA_BINARY, "DATA|@FILE", 0, "The body, with a file's line breaks", 1},
	{"data-urlencode", OPTION_DATA_URLENCODE, "NAME=TEXT", 0, "A field of a form", 1},
	{"user", 'u', "NAME:PASS|@FILE", 0, "Basic authentication", 1},
	{"cookie", 'b', "NAME=VALUE", 0, "Cookies", 1},

	{NULL, 0, NULL, 0, "The connection:", 2},
	{"config", OPTION_CONFIG, "FILE", 0,
         "If URL is only a path, send to the gateway that FILE configures (default: ./idem.conf)", 2},
	{"cacert", OPTION_CACERT, "FILE", 0, "Trust the certificates in FILE instead of the system's", 2},
	{"insecure", 'k', NULL, 0, "Do not verify the server's certificate", 2},
	{"cert", 'E', "FILE", 0, "A client certificate", 2},
	{"key", OPTION_PRIVATE_KEY, "FILE", 0, "The private key of --cert", 2},
	{"timeout", 'm', "TIME", 0,
         "The time limit for each request, and for each run of --count (default: 30s)", 2},

	{NULL, 0, NULL, 0, "What the API promises:", 3},
	{"contract", OPTION_CONTRACT, "NAME", 0,
         "Test the API against this standard's rules for keys and errors. By default, any common convention "
         "passes. NAME is one of",
         3},
	{"key-in", OPTION_KEY_IN, "PLACE", 0,
         "Where the key goes: a header's name (Idempotency-Key), body=/JSON/POINTER, form=NAME or query=NAME",
         3},

	{NULL, 0, NULL, 0, "More evidence:", 4},
	{"count", OPTION_COUNT, "COMMAND", 0,
         "A shell command that prints how many effects there have been, such as rows in a table. Nothing "
         "else may change that number meanwhile. Without it, the check cannot prove that a request ran "
         "only once",
         4},
	{"settle", OPTION_SETTLE, "TIME", 0, "How long an effect may take to show in --count (default: 2s)",
         4},
	{"other-caller", OPTION_OTHER_CALLER, "HEADER|@FILE", 0,
         "A second customer's credentials, such as another Authorization header. If you use -u, give "
         "NAME:PASS",
         4},
	{"renewed", OPTION_RENEWED, "HEADER|@FILE", 0,
         "A second token of the first customer, given like --other-caller", 4},
	{"other-data", OPTION_OTHER_DATA, "DATA|@FILE", 0,
         "A second valid body. By default, one value of the first is changed", 4},

	{NULL, 0, NULL, 0, "Running:", 5},
	{"yes", 'y', NULL, 0, "Do not ask before sending", 5},
	{"json", OPTION_JSON, NULL, 0,
         "Print the result as JSON. With a value, \"--json DATA\" instead sends a JSON body, as in curl", 5},

	/* Further options that pasted curl commands often have. */
	{"data-ascii", 'd', "", OPTION_HIDDEN, NULL, 0},
	{"max-time", 'm', "", OPTION_HIDDEN, NULL, 0},
	{"url", OPTION_URL, "", OPTION_HIDDEN, NULL, 0},
	{"oauth2-bearer", OPTION_BEARER, "", OPTION_HIDDEN, NULL, 0},
	{"user-agent", 'A', "", OPTION_HIDDEN, NULL, 0},
	{"referer", 'e', "", OPTION_HIDDEN, NULL, 0},
	{"form", 'F', "", OPTION_HIDDEN, NULL, 0},
	{"silent", 's', NULL, OPTION_HIDDEN, NULL, 0},
	{"show-error", 'S', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"include", 'i', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"verbose", 'v', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"location", 'L', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"fail", 'f', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"globoff", 'g', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"no-buffer", 'N', NULL, OPTION_HIDDEN | OPTION_ALIAS, NULL, 0},
	{"compressed", OPTION_IGNORED, NULL, OPTION_HIDDEN, NULL, 0},
	{"fail-with-body", OPTION_IGNORED, NULL, OPTION_HIDDEN, NULL, 0},
	{"http1.1", OPTION_IGNORED, NULL, OPTION_HIDDEN, NULL, 0},
	{"http2", OPTION_IGNORED, NULL, OPTION_HIDDEN, NULL, 0},
	{0},
};

/* Returns a copy of the argument, which the process list then no longer shows. */
static const char *
hidden(char *argument)
{
	const char *copy = pool_printf("%s", argument);

	memset(argument, '*', strlen(argument));
	return copy;
}

static bool
is_option(const char *name, size_t len)
{
	for (size_t i = 0; i < sizeof options_table / sizeof *options_table; i++)
		if (options_table[i].name != NULL && strlen(options_table[i].name) == len &&
		    memcmp(options_table[i].name, name, len) == 0)
			return true;
	return false;
}

/*
 * Marks the VALUE of an unknown or ambiguous --option=VALUE as secret, because getopt prints the whole
 * argument in its error message.
 */
static void
hide_values(const struct argp_state *state)
{
	for (int i = 1; i < state->argc; i++) {
		const char *word = state->argv[i], *value = strchr(word, '=');

		if (strncmp(word, "--", 2) == 0 && value != NULL &&
		    !is_option(word + 2, (size_t)(value - word) - 2) &&
		    !secrets_remember_part(word, (size_t)(value + 1 - word), strlen(value + 1)))
			exit_without_memory();
	}
}

static void
take_time(const char *option, const char *text, uint64_t *ms, const struct argp_state *state)
{
	if (!idem_read_time(text, ms))
		argp_error(state, "%s: \"%s\" is not a time such as 500ms or 5s", option, text);
}

static void
take_method(const char *text, struct request *request, const struct argp_state *state)
{
	char *method = pool_printf("%s", text);

	for (char *at = method; *at != '\0'; at++)
		*at = (char)toupper((unsigned char)*at);
	if (method[0] == '\0' || method[strspn(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ-")] != '\0')
		argp_error(state, "-X takes a method, such as POST");
	if (name_has_word(method, "GET HEAD OPTIONS TRACE CONNECT"))
		argp_error(state,
		           "%s has no effect to repeat: check a request that creates or changes something",
		           method);
	request->method = method;
}

/*
 * --json sends a body, as in curl, if the next argument begins with "{", "[" or "@" after any white space.
 * No URL begins that way.  Otherwise --json selects JSON output.
 */
static void
take_json(struct check_options *options, struct argp_state *state)
{
	char *next = state->next < state->argc ? state->argv[state->next] : NULL;

	if (next == NULL || next[0] == '\0' || strchr("{[@", next[strspn(next, " \t\r\n")]) == NULL) {
		options->json = true;
		return;
	}
	state->next++;
	options->has_json_data = true;
	pasted_data(options, "", pasted_text("--json", hidden(next), state));
}

static error_t
parse_request(int key, char *argument, struct argp_state *state)
{
	struct check_options *options = state->input;
	struct headers *headers = &options->request.headers;

	switch (key) {
	case 'X':
		take_method(argument, &options->request, state);
		break;
	case 'H':
		pasted_headers("-H", hidden(argument), false, headers, state);
		break;
	case 'u':
		pasted_headers("-u", hidden(argument), true, headers, state);
		break;
	case 'b':
		if (strchr(argument, '=') == NULL)
			argp_error(state, "-b takes NAME=VALUE; to read cookies from a file, use -H @FILE");
		pasted_headers("-b", pool_printf("Cookie: %s", hidden(argument)), false, headers, state);
		break;
	case OPTION_BEARER:
		pasted_headers("--oauth2-bearer", pool_printf("Authorization: Bearer %s", hidden(argument)),
		               false, headers, state);
		break;
	case 'A':
		pasted_headers("-A", pool_printf("User-Agent: %s", argument), false, headers, state);
		break;
	case 'e':
		pasted_headers("-e", pool_printf("Referer: %s", hidden(argument)), false, headers, state);
		break;
	case 'd':
		pasted_data(options, "&", pasted_line("-d", hidden(argument), state));
		break;
	case OPTION_DATA_RAW:
		pasted_data(options, "&", text_of(hidden(argument)));
		break;
	case OPTION_DATA_BINARY:
		pasted_data(options, "&", pasted_text("--data-binary", hidden(argument), state));
		break;
	case OPTION_DATA_URLENCODE:
		pasted_data(options, "&", pasted_form_field(hidden(argument), state));
		break;
	case 'F':
		argp_error(
			state,
			"-F is not supported: save the multipart body, and give it with --data-binary @FILE "
			"and its Content-Type");
		break;
	case ARGP_KEY_ARG:
	case OPTION_URL:
		if (argument[0] == '/' && options->path == NULL)
			options->path = hidden(argument);
		else if (strcmp(argument, "curl") != 0)
			pasted_url(options, hidden(argument), state);
		break;
	default:
		return ARGP_ERR_UNKNOWN;
	}
	return 0;
}

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct check_options *options = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		options->request =
			(struct request){.method = "POST", .query = text_of(""), .body = text_of("")};
		options->transport.timeout_ms = 30000;
		options->settle_ms = 2000;
		hide_values(state);
		break;
	case OPTION_CACERT:
		options->transport.ca_file = pasted_file_name("--cacert", argument, state);
		break;
	case 'E':
		options->transport.certificate = pasted_file_name("--cert", argument, state);
		break;
	case OPTION_PRIVATE_KEY:
		options->transport.private_key = pasted_file_name("--key", argument, state);
		break;
	case 'k':
		options->transport.insecure = true;
		break;
	case 'm':
		take_time("--timeout", argument, &options->transport.timeout_ms, state);
		if (options->transport.timeout_ms == 0)
			argp_error(state, "--timeout must be above 0");
		break;
	case OPTION_CONTRACT:
		if (!terms_read(argument, &options->terms))
			argp_error(state, "--contract: \"%s\" is not one of %s", argument, terms_names());
		break;
	case OPTION_KEY_IN:
		if (!place_read(argument, &options->key_place))
			argp_error(state, "--key-in takes a header's name, body=/JSON/POINTER, form=NAME or "
			                  "query=NAME");
		break;
	case OPTION_COUNT:
		options->count_command = hidden(argument);
		break;
	case OPTION_SETTLE:
		take_time("--settle", argument, &options->settle_ms, state);
		break;
	case OPTION_OTHER_CALLER:
		pasted_credentials("--other-caller", hidden(argument), &options->other_caller, state);
		break;
	case OPTION_RENEWED:
		pasted_credentials("--renewed", hidden(argument), &options->renewed, state);
		break;
	case OPTION_OTHER_DATA:
		options->other_body = pasted_text("--other-data", hidden(argument), state);
		break;
	case 'y':
		options->yes = true;
		break;
	case OPTION_JSON:
		take_json(options, state);
		break;
	case 's':
	case 'S':
	case 'i':
	case 'v':
	case 'L':
	case 'f':
	case 'g':
	case 'N':
	case OPTION_IGNORED:
		break;
	case OPTION_CONFIG:
		options->config = argument;
		break;
	case ARGP_KEY_END:
		if (options->path != NULL)
			pasted_url(options, gateway_aim(options, state), state);
		else if (options->config != NULL)
			argp_error(state, "with --config, give only a path, such as /charges");
		options->has_unique = unique_prepare(&options->request, &options->other_body);
		pasted_finish(options, state);
		break;
	default:
		return parse_request(key, argument, state);
	}
	return 0;
}

/* argp frees the returned text, unless it is the text that argp passed in. */
static char *
add_contract_names(int key, const char *text, void *input)
{
	char *longer = NULL;

	(void)input;
	return key == OPTION_CONTRACT && set_text(&longer, "%s %s", text, terms_names()) ? longer
	                                                                                 : (char *)text;
}

const struct argp *
check_argp(char *const *argv)
{
	static const struct argp argp = {
		.options = options_table, .parser = parse, .help_filter = add_contract_names};

	(void)argv;
	return &argp;
}
