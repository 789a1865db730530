/*
 * Implements "idem serve --print-config".  Passwords are masked on a terminal or in a log, but not for a
 * script.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/message.h"
#include "io/secrets.h"
#include "serve/serve.h"
#include "stores/address.h"

bool
serve_has_secret(const struct serve *serve)
{
	for (size_t i = 0; i < serve->sets.count; i++)
		if (secrets_are_in(serve->sets.all[i]))
			return true;
	return serve->store != NULL && idem_address_has_secret(serve->store);
}

/* Output that is mixed with the messages, as in systemd's journal or after "2>&1", is a log. */
static bool
is_terminal_or_log(const struct stat *out)
{
	struct stat err;

	return isatty(STDOUT_FILENO) != 0 ||
	       (fstat(STDERR_FILENO, &err) == 0 && err.st_dev == out->st_dev && err.st_ino == out->st_ino);
}

/*
 * Prints the configuration with its secrets masked.  The first line is an invalid directive, so that nginx
 * cannot start with this output.
 */
static bool
print_masked(const struct serve *serve)
{
	struct serve masked = *serve;
	char address[ADDRESS_MAX];

	if (!secrets_filter(&stdout))
		return false;
	if (idem_address_has_secret(serve->store))
		masked.store = idem_address_public(serve->store, SIZE_MAX, address);
	(void)puts("passwords_are_hidden; # For a usable copy, redirect only standard output to a file.");
	return serve_write_config(&masked, NULL, stdout);
}

bool
serve_print_config(const struct serve *serve)
{
	struct stat out;

	if (!serve_has_secret(serve) && !secrets_are_in_paths())
		return serve_write_config(serve, NULL, stdout);
	if (fstat(STDOUT_FILENO, &out) == -1 || is_terminal_or_log(&out))
		return print_masked(serve);
	if (!S_ISREG(out.st_mode)) {
		say("this configuration holds a password: keep it out of logs and of files that others can "
		    "read");
	} else if ((out.st_mode & S_IROTH) != 0) {
		if (fchmod(STDOUT_FILENO, out.st_mode & S_IRWXU) == -1) {
			say("this configuration holds a password, and the output file cannot be made "
			    "private: %s: "
			    "write to a file of your own",
			    strerror(errno));
			return false;
		}
		say("this configuration holds a password, so only the output file's owner can read it now");
	}
	return serve_write_config(serve, NULL, stdout);
}
