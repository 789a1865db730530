/* idem doctor: finds memfds among the descriptors of nginx's master process. */
#include "doctor/master.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool
doctor_read_memfds(struct findings *findings, long pid, const char *name,
                   void (*take)(struct findings *findings, int fd))
{
	char path[64], wanted[64], link[sizeof wanted];
	int wanted_len = snprintf(wanted, sizeof wanted, "/memfd:%s (deleted)", name), error = ENOENT;
	const struct dirent *entry;
	bool found = false;
	DIR *dir;

	(void)snprintf(path, sizeof path, "/proc/%ld/fd", pid);
	dir = opendir(path);
	if (dir == NULL)
		return false;
	while ((entry = readdir(dir)) != NULL) {
		ssize_t len = readlinkat(dirfd(dir), entry->d_name, link, sizeof link);
		int fd;

		if (len == -1 && errno == EACCES)
			error = errno;
		if (len != wanted_len || memcmp(link, wanted, (size_t)len) != 0)
			continue;
		fd = openat(dirfd(dir), entry->d_name, O_RDONLY | O_CLOEXEC);
		if (fd == -1) {
			error = errno;
			continue;
		}
		found = true;
		take(findings, fd);
		(void)close(fd);
	}
	(void)closedir(dir);
	errno = error;
	return found;
}
