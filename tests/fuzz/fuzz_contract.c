/* Contracts.  Input: the text of one.  A directive reads the same when each of its words is put in quotes. */
#include "../../contracts/contracts.h"
#include "fuzz.h"

static void
require_round_trip(const struct contract_directive *directive, size_t size)
{
	char *text = malloc(size + 3 * CONTRACT_WORDS_MAX + 2), *p = text;
	struct contract_directive again;
	const char *rest = text;

	require(text != NULL);
	for (size_t i = 0; i < directive->count; i++) {
		struct idem_bytes word = directive->words[i];
		const char *quote = !has_any_of(word, "\"", 1) ? "\"" : !has_any_of(word, "'", 1) ? "'" : "";

		p += sprintf(p, "%s%.*s%s ", quote, (int)word.len, (const char *)word.data, quote);
	}
	memcpy(p, ";", 2);
	require(idem_contract_next(&rest, &again) && *rest == '\0' && again.count == directive->count);
	for (size_t i = 0; i < again.count; i++)
		require(again.words[i].len == directive->words[i].len &&
		        memcmp(again.words[i].data, directive->words[i].data, again.words[i].len) == 0);
	free(text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = string_copy(data, size);
	struct contract_directive directive;

	for (const char *rest = text, *before = text; idem_contract_next(&rest, &directive); before = rest) {
		require(rest > before && rest[-1] == ';');
		require(directive.count >= 1 && directive.count <= CONTRACT_WORDS_MAX);
		require_round_trip(&directive, size);
	}
	free(text);
	return 0;
}
