/*
 * Handles --contract, a short form of "--set contract=NAME", and looks up which of the gateway's defaults a
 * contract changes.
 */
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

	/*
	 * A contract never overrides idempotency_outcome: the user's "outcome" rules or expression apply in
	 * addition to the contract's rules.
	 */
	return strcmp(directive->name, "idempotency_outcome") != 0 &&
	       find_line(contract_of(contract), directive->name, directive, &line);
}

bool
serve_contract_has_line(const struct directive *contract, const struct directive *directive)
{
	struct contract_directive line;

	return find_line(contract_of(contract), directive->name, nullptr, &line) && line.count == 2 &&
	       is_word(line.words[1], directive->value, strlen(directive->value));
}

bool
serve_get_contract_value(const struct directive *contract, const char *name, char **value)
{
	struct contract_directive line;
	bool good = true;

	if (!find_line(contract_of(contract), name, NULL, &line))
		return true;
	for (size_t i = 1; good && i < line.count; i++)
		good = set_text(value, "%s%s%.*s", i > 1 ? *value : "", i > 1 ? " " : "",
		                (int)line.words[i].len, (const char *)line.words[i].data);
	return good;
}

bool
serve_is_for_webhooks(const struct directive *contract)
{
	struct contract_directive line;

	return find_line(contract_of(contract), "idempotency_namespace", NULL, &line) && line.count == 3;
}

const char *
serve_find_contract_name(const char *text)
{
	const char *space = strrchr(text, ' ');

	return text[0] == '/' && space != NULL ? space + 1 : text;
}

bool
serve_is_contract(const char *option, const char *text)
{
	const char *name = serve_find_contract_name(text);
	struct nearest nearest = {.typed = name};

	if (strcmp(name, "off") == 0 || idem_contract_find(name) != NULL)
		return true;
	nearest_offer(&nearest, idem_contract_names);
	say("%s: \"%s\" is not a contract%s%s; the contracts are %s", option, text,
	    strcmp(option, "contract") == 0 ? ", nor a path followed by a contract" : "", nearest.hint,
	    idem_contract_names);
	return false;
}
