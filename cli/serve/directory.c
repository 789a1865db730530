/* The temporary directory of a running gateway. */
#define _GNU_SOURCE /* nftw() */
#include <errno.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "io/message.h"
#include "serve/serve.h"

/*
 * If TMPDIR is an absolute path and not too long, it is the only choice.  Otherwise the choices are /tmp and
 * then /dev/shm, which a container has even with a read-only root.
 */
const char *
serve_temporary_place(size_t number)
{
	static const char *const usual[] = {"/tmp", "/dev/shm"};
	const char *chosen = getenv("TMPDIR");

	if (chosen != NULL && chosen[0] == '/' && strlen(chosen) <= PATH_MAX - 64)
		return number == 0 ? chosen : NULL;
	return number < sizeof usual / sizeof *usual ? usual[number] : NULL;
}

bool
serve_make_directory(char ret[PATH_MAX])
{
	const char *first = serve_temporary_place(0), *place;
	int error = 0;

	for (size_t i = 0; (place = serve_temporary_place(i)) != NULL; i++) {
		(void)snprintf(ret, PATH_MAX, "%s/" DIRECTORY_PREFIX "XXXXXX", place);
		/* Mode 0711 lets workers that run as another user reach their files in this directory. */
		if (mkdtemp(ret) != NULL && chmod(ret, 0711) == 0) {
			if (i > 0)
				say("%s: %s; large request bodies are kept in %s instead, which uses memory, "
				    "not a disk. Set TMPDIR to use a disk",
				    first, strerror(error), place);
			return true;
		}
		if (i == 0)
			error = errno;
	}
	say("cannot create a directory in %s: %s; set TMPDIR to a writable directory", first,
	    strerror(error));
	return false;
}

static int
remove_one(const char *path, const struct stat *st, int type, struct FTW *where)
{
	(void)st;
	(void)type;
	(void)where;
	return remove(path);
}

void
serve_remove_directory(const char *dir)
{
	if (nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS) != 0)
		say("cannot remove %s: %s", dir, strerror(errno));
}
