/*
 * The values of --set, --scope, --token and --upstream, and times and hexadecimal ids.  Input: one.  What is
 * accepted stays within one directive as nginx reads it, so no value can add a directive or hide the next.
 */
#define _GNU_SOURCE /* for builtin.c */
#include "base/hex.h"
#include "formats/word.h"
#include "fuzz.h"
#include "io/secrets.h"

/* The list of secrets would grow with each input. */
#define secrets_remember(text) true
#include "serve/builtin.c"   /* NOLINT(bugprone-suspicious-include) */
#include "serve/jwks.c"      /* NOLINT(bugprone-suspicious-include) */
#include "serve/locations.c" /* NOLINT(bugprone-suspicious-include) */
#include "serve/warnings.c"  /* NOLINT(bugprone-suspicious-include) */

/* The states of ngx_conf_read_token(), for text without tabs and line breaks. */
enum lexer { BETWEEN, BARE, QUOTED, AFTER_QUOTE };

/* Whether a ";" behind the text is what ends its directive. */
static bool
is_arguments(const char *text, size_t len)
{
	enum lexer in = BETWEEN;
	bool escaped = false, variable = false;
	char quote = '\0';

	for (size_t i = 0; i < len; i++) {
		char c = text[i];

		if (escaped) {
			escaped = false;
			continue;
		}
		if (in == AFTER_QUOTE && c != ' ')
			return false;
		if (in == BETWEEN && strchr(";{}#", c) != NULL)
			return false;
		if (in == BARE && (c == ';' || (c == '{' && !variable)))
			return false;
		variable = c == '$' || (c == '{' && variable);
		escaped = c == '\\';
		if (in == QUOTED) {
			in = c == quote ? AFTER_QUOTE : QUOTED;
		} else if (in == BETWEEN && (c == '"' || c == '\'')) {
			in = QUOTED;
			quote = c;
		} else {
			in = c == ' ' ? BETWEEN : BARE;
		}
	}
	return in != QUOTED && !escaped;
}

static void
require_quoting(const char *text)
{
	char *quoted = NULL;
	size_t len;
	FILE *out = open_memstream(&quoted, &len);

	require(out != NULL);
	put_quoted(out, text, strlen(text));
	require(fclose(out) == 0 && is_arguments(quoted, len) && idem_word_find_end(quoted) == quoted + len);
	free(quoted);
}

static void
require_token(const char *text)
{
	static const char name[] = "idempotency_token ";
	char *line = NULL, *arguments;
	size_t len;
	FILE *out = open_memstream(&line, &len);

	require(out != NULL);
	put_token(out, text);
	require(fclose(out) == 0);
	arguments = strstr(line, name) + strlen(name);
	require(is_arguments(arguments, strlen(arguments) - strlen(";\n")));
	free(line);
}

/* nginx gets a file's name in place of a URL. */
static void
require_key_file(const char *text)
{
	struct serve serve = {0};

	require(set_text(&serve.token, "%s", text) && serve_replace_jwks_urls(&serve));
	require(serve.jwks_urls.count > 0 ? strncmp(serve.token, "jwks-", 5) == 0
	                                  : strcmp(serve.token, text) == 0);
	words_free(&serve.jwks_urls);
	words_free(&serve.warnings);
	free(serve.token);
}

static void
require_numbers(const char *text)
{
	char again[2 * 4 + 1] = "";
	uint8_t bytes[4] = {0};
	uint64_t ms;
	size_t len;

	require(size_of(&(struct directive){.value = text}) == 0 || strpbrk(text, "123456789") != NULL);
	if (idem_read_time(text, &ms))
		require(ms >= strtoull(text, NULL, 10) && ms <= UINT32_MAX * 86400000ULL);
	if (idem_read_hex(text, bytes, sizeof bytes, &len)) {
		idem_hex_write(bytes, len, again);
		require(strcmp(again, text) == 0);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = string_copy(data, size);
	struct serve_upstream upstream;
	struct serve_scope scope;

	if (serve_is_clean("value", text)) {
		struct directive directive = serve_parse_directive(text);

		require_quoting(text);
		require_token(text);
		require_key_file(text);
		require_numbers(text);
		if (serve_is_directive(text))
			require(is_arguments(directive.value, strlen(directive.value)) &&
			        serve_set_the_same(&directive, &directive));
		if (serve_read_scope(text, &scope))
			require(scope.expression + scope.len <= text + strlen(text) &&
			        (!scope.quoted || is_arguments(scope.expression, scope.len)));
		if (serve_read_upstream(text, &upstream)) {
			require(is_arguments(upstream.server, strlen(upstream.server)));
			require(strstr(text, serve_server_of(text).host) != NULL);
		}
	}
	free(text);
	return 0;
}
