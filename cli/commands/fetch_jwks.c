/*
 * idem fetch-jwks: downloads a token issuer's signing keys into the file that "idempotency_token" reads.  It
 * is meant for cron.
 */
#include <stdlib.h>
#include <sys/stat.h>

#include "io/jwks_download.h"
#include "io/message.h"
#include "io/text.h"
#include "runner/command.h"
#include "tokens/keyset.h"

static struct {
	const char *url, *path, *ca_file;
} options;

static void
take_argument(const char *text, struct argp_state *state)
{
	if (options.path != NULL)
		argp_error(state, "too many arguments: give one URL and one FILE");
	*(options.url == NULL ? &options.url : &options.path) = text;
}

static void
check(const struct arguments *arguments, struct argp_state *state)
{
	(void)arguments;
	if (options.path == NULL || !jwks_is_url(options.url) || jwks_is_url(options.path))
		argp_error(state, "give the key set's https:// URL, and then the file to write");
	else if (options.path[0] == '\0' || (options.path[0] == '-' && options.path[1] == '\0'))
		argp_error(state, "FILE must be the name of a file, not \"-\" or empty");
}

/*
 * Allows overwriting a file only if it is empty or holds only public keys.  This protects an unrelated file
 * from a mistyped name, and also any secret that was added by hand.
 */
static bool
may_replace(const char *path)
{
	char why[IDEM_KEYSET_MESSAGE_LEN];
	struct idem_keyset *set = NULL;
	struct stat file;
	size_t len;
	char *text;
	bool is_public;

	if (stat(path, &file) == -1 || !S_ISREG(file.st_mode) || file.st_size == 0)
		return true;
	text = read_file(path, 2 * (size_t)IDEM_KEYSET_MAX_BYTES, "the file is too large to be a key set",
	                 &len);
	if (text == NULL)
		return false;
	is_public = idem_keyset_parse((struct idem_bytes){text, len}, why, &set) == IDEM_OK;
	for (size_t i = 0; is_public && i < set->count; i++)
		is_public = !set->keys[i].is_secret;
	if (!is_public)
		say("%s holds something other than public keys, and is not overwritten: remove it, or give "
		    "another FILE",
		    path);
	idem_keyset_free(set);
	free(text);
	return is_public;
}

static int
run(struct context *context)
{
	struct jwks_download *download =
		may_replace(options.path)
			? jwks_download_start(options.url, NULL, options.ca_file, options.path)
			: NULL;
	enum jwks_result result = JWKS_PENDING;
	char why[JWKS_WHY_LEN];

	(void)context;
	if (download == NULL)
		return EXIT_NO;
	while (result == JWKS_PENDING)
		result = jwks_download_step(download, 1000, why);
	jwks_download_free(download);
	if (result == JWKS_UPDATED)
		jwks_warn_of_plain_http(options.url);
	if (result != JWKS_FAILED)
		return EXIT_DONE;
	jwks_log_failure(options.url, options.path, why);
	return EXIT_NO;
}

const struct command command_fetch_jwks = {
	.name = "fetch-jwks",
	.summary = "download a token issuer's signing keys",
	.usage = "URL FILE",
	.help = "Downloads a token issuer's signing keys into FILE, for idempotency_token. URL points to a "
		"JWK set or an OpenID discovery document. FILE is replaced in one step, and only by a set "
		"with a usable key. A gateway notices the change within a second.\v"
		"Prints nothing while the keys stay the same, so it suits cron. "
		"Exits with 1 if the download fails.\n\n"
		"Example:\n"
		"  idem fetch-jwks https://login.example.com/.well-known/jwks.json jwks.json",
	.options = {{"cacert", 0, "FILE", "Trust the certificates in FILE instead of the system's",
                     .text = &options.ca_file}},
	.take_argument = take_argument,
	.check = check,
	.run = run,
};
