/* Reads a password from a file. */
#include "password.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../base/bytes.h"
#include "../report.h"

/* Reads the file's only line into password.  Returns NULL, or what is wrong with the file. */
static const char *
read_line(int fd, char password[PASSWORD_MAX])
{
	struct stat about;
	size_t len = 0, mark_len;
	ssize_t n;

	if (fstat(fd, &about) != 0)
		return strerror(errno);
	if (!S_ISREG(about.st_mode))
		return "it is not a regular file";
	while (len < PASSWORD_MAX && (n = read(fd, password + len, PASSWORD_MAX - len)) != 0) {
		if (n < 0 && errno != EINTR)
			return strerror(errno);
		len += n > 0 ? (size_t)n : 0;
	}
	if (len == PASSWORD_MAX)
		return "it is too long for a password";
	mark_len = idem_byte_order_mark_len(password, len);
	len -= mark_len;
	memmove(password, password + mark_len, len);
	while (len > 0 && (password[len - 1] == '\n' || password[len - 1] == '\r'))
		len--;
	password[len] = '\0';
	if (len == 0)
		return "it is empty";
	return strcspn(password, "\n") < len ? "it must hold the password alone, as one line of text" : NULL;
}

int
idem_password_read(const char *option, const char *path, char password[PASSWORD_MAX], char *why, size_t cap)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a FIFO must not block the call */
	const char *wrong = fd < 0 ? strerror(errno) : read_line(fd, password);

	if (fd >= 0)
		(void)close(fd);
	if (wrong == NULL)
		return IDEM_OK;
	explicit_bzero(password, PASSWORD_MAX);
	return idem_say(why, cap, IDEM_E_INVALID, "cannot use %s=%s: %s", option, path, wrong);
}
