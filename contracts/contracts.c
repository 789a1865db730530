/* Embeds the contracts, finds one, and reads its directives. */
#include <string.h>

#include "contracts.h"

/* clang-format off */
const struct contract idem_contracts[] = {
	{"a2a", (const char[]){
#embed "a2a.conf" suffix(, 0)
	}},
	{"acp", (const char[]){
#embed "acp.conf" suffix(, 0)
	}},
	{"checkout", (const char[]){
#embed "checkout.conf" suffix(, 0)
	}},
	{"cloudevents", (const char[]){
#embed "cloudevents.conf" suffix(, 0)
	}},
	{"double-submit", (const char[]){
#embed "double-submit.conf" suffix(, 0)
	}},
	{"draft", (const char[]){
#embed "draft.conf" suffix(, 0)
	}},
	{"github-webhooks", (const char[]){
#embed "github-webhooks.conf" suffix(, 0)
	}},
	{"jsonrpc", (const char[]){
#embed "jsonrpc.conf" suffix(, 0)
	}},
	{"openai", (const char[]){
#embed "openai.conf" suffix(, 0)
	}},
	{"repeatable-requests", (const char[]){
#embed "repeatable-requests.conf" suffix(, 0)
	}},
	{"shopify-webhooks", (const char[]){
#embed "shopify-webhooks.conf" suffix(, 0)
	}},
	{"standard-webhooks", (const char[]){
#embed "standard-webhooks.conf" suffix(, 0)
	}},
	{"stripe", (const char[]){
#embed "stripe.conf" suffix(, 0)
	}},
	{"stripe-webhooks", (const char[]){
#embed "stripe-webhooks.conf" suffix(, 0)
	}},
	{},
};

const char idem_contract_names[] =
	"a2a, acp, checkout, cloudevents, double-submit, draft, github-webhooks, jsonrpc, openai, "
	"repeatable-requests, shopify-webhooks, standard-webhooks, stripe, stripe-webhooks";
/* clang-format on */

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
