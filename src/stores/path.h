/* The paths of stores and of their key files. */
#ifndef IDEM_STORES_PATH_H
#define IDEM_STORES_PATH_H

#include <limits.h>
#include <stdbool.h>

/*
 * Returns buf, with the working directory before a relative path.  Returns path itself if that is absolute,
 * or if only the relative form can work: the directory is too deep, or the process may not pass its parents.
 */
const char *idem_path_absolute(const char *path, char buf[PATH_MAX]);

/* Tells whether the path is on NFS or SMB.  It is false after an error. */
bool idem_path_is_remote(const char *path);

#endif
