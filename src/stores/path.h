/* The paths of stores and of their key files. */
#ifndef IDEM_STORES_PATH_H
#define IDEM_STORES_PATH_H

#include <limits.h>
#include <stdbool.h>

/*
 * Writes the absolute form of a relative path into buf, and returns buf.  Returns path itself if it is
 * absolute already, or if the absolute form would not work: it would be too long, or the process may not
 * search the parent directories.
 */
const char *idem_path_absolute(const char *path, char buf[PATH_MAX]);

/* Tells whether the path is on NFS or SMB.  It is false after an error. */
bool idem_path_is_remote(const char *path);

#endif
