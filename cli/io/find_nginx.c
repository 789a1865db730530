/* Finds the nginx to run when --nginx is not given. */
#include "io/find_nginx.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/message.h"

/* The nginx that the build unpacks for the demo and the tests: see scripts/servers.sh. */
#define UNPACKED_BY_MAKE "/var/cache/idem-build/usr/sbin/nginx"

static bool
is_program(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

static bool
is_in_path(void)
{
	const char *entry = getenv("PATH");
	char path[PATH_MAX];

	while (entry != NULL) {
		int len = (int)strcspn(entry, ":");

		/* An empty entry is the current directory. */
		if (snprintf(path, sizeof path, "%.*s%snginx", len, entry, len > 0 ? "/" : "") < PATH_MAX &&
		    is_program(path))
			return true;
		entry = entry[len] == ':' ? entry + len + 1 : NULL;
	}
	return false;
}

const char *
find_nginx(void)
{
	/*
	 * On Debian, only root has the sbin directories in PATH.  The last path is where nginx installs
	 * itself by default.
	 */
	static const char *const usual[] = {"/usr/local/sbin/nginx", "/usr/sbin/nginx", "/sbin/nginx",
	                                    "/usr/local/nginx/sbin/nginx"};

	if (is_in_path())
		return "nginx";
	for (size_t i = 0; i < sizeof usual / sizeof *usual; i++)
		if (is_program(usual[i]))
			return usual[i];
	if (!is_program(UNPACKED_BY_MAKE))
		return "nginx";
	say("using %s, which gets no security updates; install nginx for production", UNPACKED_BY_MAKE);
	return UNPACKED_BY_MAKE;
}
