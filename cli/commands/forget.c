/* idem forget: one key, as if it had never been. */
#include "io/message.h"
#include "io/show.h"
#include "runner/find_key.h"

static struct {
	bool yes, running;
} options;

static int
forget(struct context *context, const struct idem_cell *cell)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};

	if (idem_cell_lease_left_ms(cell) > 0 && !options.running) {
		say("the key is running, so if it were forgotten, a retry would be executed in parallel; "
		    "pass --even-running to forget it anyway");
		return EXIT_NO;
	}
	if (!options.yes) {
		show_key_label(cell);
		show_risk(cell);
	}
	if (!agreed(options.yes, "Forget this key, which is %s? Its next request will be executed.",
	            idem_cell_state(cell)))
		return EXIT_NO;
	return command_replace_cell(context, cell, &nothing, "forgotten");
}

static int
run(struct context *context)
{
	int code = find_key_by_label(context, options.yes ? FIND_TO_CHANGE : FIND_TO_ASK);

	/* The question names the cause, which is in the payload. */
	return code == EXIT_DONE ? command_with_cell(context, !options.yes, forget) : code;
}

const struct command command_forget = {
	.name = "forget",
	.summary = "delete a key",
	.usage = "KEY",
	.help = "Deletes a key and its recorded response. The next request with this key is executed, even "
		"if an earlier one was. " FIND_KEY_HELP "\v"
		"Exits with 1 if the key does not exist or you do not confirm, and 3 if the store cannot be "
		"used.\n\n"
		"Example:\n"
		"  idem forget -s lmdb:/var/lib/idem --scope-file scope.txt 7f3c9a",
	.options = {{"yes", 'y', NULL, "Skip the confirmation", .flag = &options.yes},
                    /* A retry runs in parallel if it arrives before the lease's next renewal. */
                    {"even-running", 0, NULL,
                     "Delete a running key too. Its request goes on, so a retry can then be executed at the "
                     "same time",
                     .flag = &options.running}},
	.groups = {&store_argp, &key_argp},
	.opens_store = true,
	.run = run,
};
