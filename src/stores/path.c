/* A path that is used again later, when the process may have another working directory. */
#include "path.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

const char *
idem_path_absolute(const char *path, char buf[PATH_MAX])
{
	size_t len;
	int n;

	if (path[0] == '/' || getcwd(buf, PATH_MAX) == NULL ||
	    faccessat(AT_FDCWD, buf, X_OK, AT_EACCESS) != 0)
		return path;
	len = strlen(buf);
	n = snprintf(buf + len, PATH_MAX - len, "%s%s", len > 1 ? "/" : "", path);
	return n >= 0 && (size_t)n < PATH_MAX - len ? buf : path;
}
