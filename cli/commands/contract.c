/* idem contract: lists the built-in contracts, or prints one as nginx directives. */
#include <stdio.h>
#include <string.h>

#include "contracts.h"
#include "io/message.h"
#include "runner/command.h"

static const struct contract *named;

static void
take_name(const char *text, struct argp_state *state)
{
	if (named != NULL)
		argp_error(state, "give only one NAME");
	named = idem_contract_find(text);
	if (named == NULL)
		argp_error(state, "unknown contract \"%s\"; the contracts are %s", text, idem_contract_names);
}

static int
run(struct context *context)
{
	(void)context;
	if (named != NULL)
		(void)fputs(named->text, stdout);
	else
		for (const struct contract *contract = idem_contracts; contract->name != NULL; contract++) {
			const char *summary = contract->text + strlen("# ");

			(void)printf("%-18s %.*s\n", contract->name, (int)strcspn(summary, "\n"), summary);
		}
	return EXIT_DONE;
}

const struct command command_contract = {
	.name = "contract",
	.summary = "list the contracts, or print one as nginx directives",
	.usage = "[NAME]",
	.help = "Lists the contracts that idempotency_contract and idem serve accept. With NAME, "
		"prints that contract's directives, which you can include in nginx.conf and edit."
		"\vExample:\n  idem contract stripe > /etc/nginx/snippets/stripe.conf",
	.take_argument = take_name,
	.run = run,
};
