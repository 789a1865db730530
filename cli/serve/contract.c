/* --contract: a short form of "--set contract=NAME", and what a contract changes in the gateway's defaults.
 */
#include <stdlib.h>
#include <string.h>

#include "contracts.h"
#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

static bool
is_word(struct idem_bytes word, const char *text, size_t len)
{
	return word.len == len && strncasecmp(word.data, text, len) == 0;
}

static const struct contract *
contract_of(const struct directive *directive)
{
	char name[64];
	size_t len;
	const char *word;

	if (directive == NULL || strcmp(directive->name, "idempotency_contract") != 0)
		return NULL;
	word = serve_first_argument(directive, &len);
	(void)snprintf(name, sizeof name, "%.*s", (int)len, word);
	return idem_contract_find(name);
}

static bool
find_line(const struct contract *contract, const char *name, const struct directive *same,
          struct contract_directive *ret_line)
{
	size_t len = 0;
	const char *first =
		same != NULL && serve_is_repeatable(same) ? serve_first_argument(same, &len) : NULL;

	for (const char *text = contract != NULL ? contract->text : ""; idem_contract_next(&text, ret_line);)
		if (is_word(ret_line->words[0], name, strlen(name)) &&
		    (first == NULL || is_word(ret_line->words[1], first, len)))
			return true;
	return false;
}

bool
serve_contract_sets(const struct directive *contract, const struct directive *directive)
{
	struct contract_directive line;

	return find_line(contract_of(contract), directive->name, directive, &line);
}

bool
serve_is_for_webhooks(const struct directive *contract)
{
	struct contract_directive line;

	return find_line(contract_of(contract), "idempotency_namespace", NULL, &line) && line.count == 3;
}

static const char *
name_in(const char *text)
{
	const char *space = strrchr(text, ' ');

	return text[0] == '/' && space != NULL ? space + 1 : text;
}

bool
serve_is_contract(const char *option, const char *text)
{
	if (strcmp(name_in(text), "off") == 0 || idem_contract_find(name_in(text)) != NULL)
		return true;
	say("--%s: \"%s\" is not a contract, or a path and a contract; the contracts are %s", option, text,
	    idem_contract_names);
	return false;
}

/* Whether it is set for the place's path, or for a beginning of it that has at least min_len bytes. */
static bool
is_set_at(const struct serve *serve, const char *name, const struct directive *place, size_t min_len)
{
	for (size_t i = 0; i < serve->sets.count; i++) {
		struct directive other = serve_parse_directive(serve->sets.all[i]);

		if (strcmp(other.name, name) == 0 && other.path_len >= min_len &&
		    other.path_len <= place->path_len && memcmp(other.path, place->path, other.path_len) == 0)
			return true;
	}
	return false;
}

/* Senders sign their deliveries, and seldom have the credentials of the API's callers. */
static bool
note_inherited_callers(struct serve *serve, const struct directive *contract)
{
	const char *scope = serve->scope != NULL ? serve->scope : serve_find_set(serve, "idempotency_scope");
	const char *token = serve->token != NULL ? serve->token : serve_find_set(serve, "idempotency_token");
	int len = (int)contract->path_len;

	if (len == 0 || !serve_is_for_webhooks(contract))
		return true;
	if (token != NULL && strcmp(token, "off") != 0 && !is_set_at(serve, "idempotency_token", contract, 1))
		return words_add(
			&serve->notes,
			"webhooks to %.*s get 401 unless they carry a token; if they have none, add --set "
			"'%.*s token=off'",
			len, contract->path, len, contract->path);
	return scope == NULL || strstr(scope, " required") == NULL ||
	       is_set_at(serve, "idempotency_scope", contract, 1) ||
	       words_add(&serve->notes,
	                 "webhooks to %.*s are refused if their scope is empty; if they have no credentials, "
	                 "add "
	                 "--set '%.*s scope=$host'",
	                 len, contract->path, len, contract->path);
}

/* On a command line, a general setting looks as if it stood beside the contract. */
static bool
note_overridden(struct serve *serve, const struct directive *contract)
{
	int len = (int)contract->path_len;
	bool good = true;

	for (size_t i = 0; good && i < serve->sets.count; i++) {
		struct directive other = serve_parse_directive(serve->sets.all[i]);
		const char *name = other.name + strlen("idempotency_");

		if (other.path_len < contract->path_len &&
		    memcmp(other.path, contract->path, other.path_len) == 0 &&
		    serve_contract_sets(contract, &other) &&
		    !is_set_at(serve, other.name, contract, contract->path_len))
			good = words_add(&serve->notes,
			                 "--set %s does not apply under %.*s, because the contract sets it; "
			                 "to keep it, add --set '%.*s %s=...'",
			                 name, len, contract->path, len, contract->path, name);
	}
	return good;
}

bool
serve_add_contracts(struct serve *serve)
{
	bool good = true;

	for (size_t i = 0; good && i < serve->contracts.count; i++) {
		const char *text = serve->contracts.all[i], *name = name_in(text);
		char *set = NULL;

		good = set_text(&set, "%.*scontract=%s", (int)(name - text), text, name) &&
		       serve_set_once(serve, "set", set);
		free(set);
	}
	for (size_t i = 0; good && i < serve->sets.count; i++) {
		struct directive directive = serve_parse_directive(serve->sets.all[i]);

		good = note_inherited_callers(serve, &directive) && note_overridden(serve, &directive);
	}
	return good;
}
