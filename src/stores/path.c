/*
 * Makes a path absolute, so that it still works after the working directory has changed.  Also detects
 * network file systems.
 */
#include "path.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#ifdef __linux__
#include <sys/vfs.h>
#endif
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

#ifdef __linux__
bool
idem_path_is_remote(const char *path)
{
	/* NFS, SMB, SMB2 and CIFS, from statfs(2). */
	static const unsigned types[] = {0x6969, 0x517b, 0xfe534d42, 0xff534d42};
	struct statfs fs;

	if (statfs(path, &fs) != 0)
		return false;
	for (size_t i = 0; i < sizeof types / sizeof *types; i++)
		if ((unsigned)fs.f_type == types[i])
			return true;
	return false;
}
#endif
