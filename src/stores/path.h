/* A path that is used again later, when the process may have another working directory. */
#ifndef IDEM_STORES_PATH_H
#define IDEM_STORES_PATH_H

#include <limits.h>

/*
 * Returns buf, with the working directory before a relative path.  Returns path itself if that is absolute,
 * or if only the relative form can work: the directory is too deep, or the process may not pass its parents.
 */
const char *idem_path_absolute(const char *path, char buf[PATH_MAX]);

#endif
