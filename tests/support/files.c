/* Copies and removes the files of a test. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw(3) */
#endif
#include <ftw.h>

#include "test.h"

void
copy_file(const char *from, const char *to)
{
	char command[600];

	(void)snprintf(command, sizeof command, "cp --sparse=always '%s' '%s'", from, to);
	assert_int_equal(system(command), 0);
}

static int
remove_one(const char *name, const struct stat *st, int kind, struct FTW *where)
{
	(void)st, (void)kind, (void)where;
	return remove(name);
}

bool
remove_tree(const char *path)
{
	return nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS) == 0;
}
