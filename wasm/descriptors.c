/* The calls that the stores make on files and sockets.  A descriptor is a handle of JavaScript. */
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../src/stores/path.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

/* These three return a negated errno if they fail. */
int IMPORTED(file_open)(const char *path);
int IMPORTED(file_mode)(int fd);
int IMPORTED(file_read)(int fd, void *buf, size_t len);
/* Returns false if the path is absolute already. */
bool IMPORTED(file_resolve)(const char *path, char *buf, size_t cap);
int IMPORTED(socket_error)(int fd);
int IMPORTED(socket_duplicate)(int fd);
void IMPORTED(descriptor_close)(int fd);

/* The linker puts these in the place of two functions that the C library brings along with fopen(). */
int open_file(const char *path, int flags, ...) __asm__("__wrap_open");
int access_file(const char *path, int mode) __asm__("__wrap_access");

static int
set_errno(int result)
{
	if (result >= 0)
		return result;
	errno = -result;
	return -1;
}

/* Files are only read. */
int
open_file(const char *path, int flags, ...)
{
	return set_errno(file_open(path));
}

int
access_file(const char *path, int mode)
{
	int fd = open_file(path, O_RDONLY);

	return fd >= 0 ? close(fd) : -1;
}

int
fstat(int fd, struct stat *ret_about)
{
	int mode = set_errno(file_mode(fd));

	if (mode < 0)
		return -1;
	*ret_about = (struct stat){.st_mode = (mode_t)mode};
	return 0;
}

ssize_t
read(int fd, void *buf, size_t len)
{
	return set_errno(file_read(fd, buf, len));
}

int
close(int fd)
{
	descriptor_close(fd);
	return 0;
}

int
fcntl(int fd, int command, ...)
{
	return set_errno(command == F_DUPFD_CLOEXEC ? socket_duplicate(fd) : -ENOSYS);
}

int
getsockopt(int fd, int level, int option, void *ret_value, socklen_t *len)
{
	if (option != SO_ERROR)
		return set_errno(-ENOSYS);
	*(int *)ret_value = socket_error(fd);
	return 0;
}

const char *
idem_path_absolute(const char *path, char buf[PATH_MAX])
{
	return file_resolve(path, buf, PATH_MAX) ? buf : path;
}
