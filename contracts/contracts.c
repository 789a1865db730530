/* Finds a contract and reads its directives. */
#include <string.h>

#include "contracts.h"

#include "idem_contract_texts.h" /* made by embed.sh */

const struct contract *
idem_contract_find(const char *name)
{
	for (const struct contract *contract = idem_contracts; contract->name != NULL; contract++)
		if (strcmp(contract->name, name) == 0)
			return contract;
	return NULL;
}

static const char *
skip_blanks_and_comments(const char *p)
{
	for (p += strspn(p, " \n"); *p == '#'; p += strspn(p, " \n"))
		p += strcspn(p, "\n");
	return p;
}

bool
idem_contract_next(const char **text, struct contract_directive *ret_directive)
{
	struct contract_directive directive = {0};
	const char *p = *text = skip_blanks_and_comments(*text);

	while (*p != ';') {
		bool quoted = *p == '"' || *p == '\'';
		const char *end = quoted ? strchr(p + 1, *p) : strpbrk(p, " \n;");

		if (end == NULL || directive.count == CONTRACT_WORDS_MAX)
			return false;
		p += quoted;
		directive.words[directive.count++] = (struct idem_bytes){p, (size_t)(end - p)};
		p = skip_blanks_and_comments(end + quoted);
	}
	if (directive.count == 0)
		return false;
	*text = p + 1;
	*ret_directive = directive;
	return true;
}
