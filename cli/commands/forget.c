/* idem forget: one key, as if it had never been. */
#include "io/message.h"
#include "io/show.h"
#include "runner/command.h"

static struct {
	bool yes, running;
} options;

static int
forget(struct context *context, const struct idem_cell *cell)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};

	if (show_lease_left_ms(cell) > 0 && !options.running) {
		say("its request is being executed: a retry would be executed beside it; say --even-running "
		    "if that is what you want");
		return EXIT_NO;
	}
	if (!agreed(options.yes, "Forget this key, which is %s? The next request with it is executed.",
	            show_state(cell)))
		return EXIT_NO;
	return command_replace_cell(context, cell, &nothing, "forgotten");
}

static int
run(struct context *context)
{
	return command_with_cell(context, false, forget);
}

const struct command command_forget = {
	.name = "forget",
	.summary = "forget a key",
	.usage = "KEY",
	.help = "Forgets a key, with the response that is recorded for it: the next request with it is "
		"executed, whatever was before.\vExits with 1 if there is no such key or it was not agreed, "
		"and 3 if the store cannot be used.",
	.options = {{"yes", 'y', NULL, "Do not ask", .flag = &options.yes},
                    {"even-running", 0, NULL,
                     "Also a key whose request is being executed: a retry is executed beside it, if it comes "
                     "before that request renews its lease",
                     .flag = &options.running}},
	.groups = {&store_argp, &key_argp},
	.opens_store = true,
	.run = run,
};
