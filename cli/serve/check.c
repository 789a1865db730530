/* Checks the settings as a start would, but leaves no store and no log file behind. */
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "io/exit_code.h"
#include "io/message.h"
#include "serve/serve.h"
#include "serve/warnings.h"
#include "stores/address.h"

static bool
can_be_created(const char *path)
{
	char copy[PATH_MAX];

	(void)snprintf(copy, sizeof copy, "%s", path);
	return access(path, F_OK) == -1 && access(dirname(copy), W_OK | X_OK) == 0;
}

static int
check_below(const struct serve *serve, const char *dir)
{
	struct serve tried = *serve;
	char config[PATH_MAX + 16];
	int code = EXIT_NO;

	(void)snprintf(config, sizeof config, "%s/nginx.conf", dir);
	/*
	 * Leaves out a log file that does not exist yet.  nginx would create it, perhaps with another owner
	 * than the gateway's user.
	 */
	if (serve->log_file != NULL && can_be_created(serve->log_file))
		tried.log_file = NULL;
	tried.store = serve_store_to_try(serve, dir);
	/* Tell the user about the temporary store, because nginx will log its name when creating it. */
	if (tried.store != NULL && strcmp(tried.store, serve->store) != 0)
		say("%s does not exist yet, so a temporary store is checked instead",
		    PUBLIC_ADDRESS(serve->store));
	if (tried.store != NULL)
		code = serve_prepare_config(&tried, dir, config, "-t") ? EXIT_DONE : EXIT_USAGE;
	else
		say("out of memory");
	free(tried.store);
	return code;
}

int
serve_check(const struct serve *serve)
{
	struct serve_output output;
	char dir[PATH_MAX];
	struct serve_state state = {.dir = dir};
	struct serve_jwks *jwks = NULL;
	int code = EXIT_NO;

	serve_say_notes(serve);
	if (!serve_can_verify(serve) && !serve_is_silenced(serve, IDEM_WARN_UPSTREAM_UNNAMED))
		return EXIT_USAGE;
	if (!serve_make_directory(dir))
		return EXIT_NO;
	if (serve_open_output(&output) && serve_fetch_jwks(serve, dir, true, &jwks))
		code = check_below(serve, dir);
	serve_free_jwks(jwks);
	if (code == EXIT_DONE && !(serve_follow(&state, serve) && serve_has_addresses(&state)))
		code = EXIT_USAGE;
	serve_free_state(&state);
	serve_close_output(&output);
	serve_remove_directory(dir);
	return code;
}
