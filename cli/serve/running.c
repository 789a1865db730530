/* Finds the running gateways of this machine, and reaches the sockets in their directories. */
#define _GNU_SOURCE /* O_PATH */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

/* Where systemd keeps the /tmp of a service with PrivateTmp=. */
#define PRIVATE_PLACES "/tmp/systemd-private-*/tmp"

static bool
use_address(int fd, const struct sockaddr_un *address, bool listens)
{
	if (!listens)
		return connect(fd, (const struct sockaddr *)address, sizeof *address) == 0;
	return bind(fd, (const struct sockaddr *)address, sizeof *address) == 0 &&
	       chmod(address->sun_path, 0600) == 0 && listen(fd, SOMAXCONN) == 0;
}

int
serve_open_socket(const char *dir, const char *name, bool listens)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | (listens ? SOCK_NONBLOCK : 0), 0), place = -1,
	    error;
	bool good = fd != -1;

	/* sun_path has room for only a short path, so a long one is reached through /proc/self/fd. */
	if (good && snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", dir, name) >=
	                    (int)sizeof address.sun_path) {
		place = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
		good = place != -1;
		(void)snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", place, name);
	}
	good = good && use_address(fd, &address, listens);
	error = errno;
	if (place != -1)
		(void)close(place);
	if (!good && fd != -1)
		(void)close(fd);
	errno = error;
	return good ? fd : -1;
}

static bool
reads_file(const char *dir, const char *config)
{
	char link[PATH_MAX + NAME_MAX];
	struct stat wanted, used;

	(void)snprintf(link, sizeof link, "%s/" CONFIG_LINK, dir);
	return stat(config, &wanted) == 0 && stat(link, &used) == 0 && wanted.st_dev == used.st_dev &&
	       wanted.st_ino == used.st_ino;
}

/* Tests the socket by connecting to it, because a gateway that was killed leaves its socket files behind. */
static bool
is_running(const char *dir, const char *socket_name, bool of_any_user)
{
	struct stat st;
	int fd;

	if (lstat(dir, &st) == -1 || !S_ISDIR(st.st_mode) || (st.st_uid != geteuid() && !of_any_user))
		return false;
	fd = serve_open_socket(dir, socket_name, false);
	if (fd == -1)
		return errno != ECONNREFUSED && errno != ENOENT;
	(void)close(fd);
	return true;
}

/*
 * Adds to dirs the directories of the running gateways in the temporary directory "place".  Wildcards in
 * "place" are expanded only if is_pattern is set.
 */
static bool
list_in(const char *place, bool is_pattern, const char *socket_name, const char *config, struct words *dirs)
{
	char pattern[2 * PATH_MAX + sizeof DIRECTORY_PREFIX "/*"], *end = pattern;
	bool of_any_user = geteuid() == 0 && config != NULL, good = true;
	glob_t found;
	int rc;

	for (; *place != '\0'; place++) {
		if (!is_pattern && strchr("*?[\\", *place) != NULL)
			*end++ = '\\';
		*end++ = *place;
	}
	(void)stpcpy(end, "/" DIRECTORY_PREFIX "*");
	rc = glob(pattern, 0, NULL, &found);
	if (rc != 0)
		return rc != GLOB_NOSPACE || out_of_memory();
	for (size_t i = 0; good && i < found.gl_pathc; i++)
		if ((config == NULL || reads_file(found.gl_pathv[i], config)) &&
		    is_running(found.gl_pathv[i], socket_name, of_any_user))
			good = words_add(dirs, "%s", found.gl_pathv[i]);
	globfree(&found);
	return good;
}

bool
serve_list_running(const char *socket_name, const char *config, struct words *dirs)
{
	for (size_t i = 0; serve_temporary_place(i) != NULL; i++)
		if (!list_in(serve_temporary_place(i), false, socket_name, config, dirs))
			return false;
	if (config == NULL)
		return true;
	/*
	 * Also searches systemd's private directories, and /tmp if nothing was found so far.  The gateway
	 * that uses this file may have a different TMPDIR than this process.
	 */
	return (dirs->count > 0 || list_in("/tmp", false, socket_name, config, dirs)) &&
	       list_in(PRIVATE_PLACES, true, socket_name, config, dirs);
}
