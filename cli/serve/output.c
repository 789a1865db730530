/* Standard output as nginx can open it. */
#define _GNU_SOURCE /* pipe2() */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

/* As nginx does it, but never waiting for the other end of a pipe. */
static bool
can_be_opened(void)
{
	int fd = open("/dev/stdout", O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0644);

	if (fd == -1)
		return errno != EACCES && errno != EPERM;
	(void)close(fd);
	return true;
}

static void
write_all(const char *data, size_t len)
{
	while (len > 0) {
		ssize_t done = write(STDOUT_FILENO, data, len);

		if (done == -1 && errno != EINTR)
			return; /* nginx loses what it cannot log, too, and goes on */
		if (done > 0) {
			data += done;
			len -= (size_t)done;
		}
	}
}

/* Until nobody is left who could write.  No signal ends it before. */
static void
pass_on(int from)
{
	char data[65536];
	sigset_t all;
	ssize_t len;

	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	while ((len = read(from, data, sizeof data)) > 0 || (len == -1 && errno == EINTR))
		if (len > 0)
			write_all(data, (size_t)len);
	_exit(0);
}

static bool
fail(const char *what)
{
	say("%s: %s", what, strerror(errno));
	return false;
}

bool
serve_open_output(struct serve_output *ret)
{
	int ends[2];

	*ret = (struct serve_output){.relay = -1, .kept = -1};
	if (can_be_opened())
		return true;
	if (pipe2(ends, O_CLOEXEC) == -1)
		return fail("pipe");
	ret->kept = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	ret->relay = ret->kept != -1 ? fork() : -1;
	if (ret->relay == 0) {
		(void)close(ends[1]);
		pass_on(ends[0]);
	}
	(void)close(ends[0]);
	if (ret->relay == -1 || dup2(ends[1], STDOUT_FILENO) == -1)
		return fail("standard output");
	(void)close(ends[1]);
	return true;
}

void
serve_close_output(const struct serve_output *output)
{
	if (output->relay == -1)
		return;
	(void)dup2(output->kept, STDOUT_FILENO);
	(void)close(output->kept);
	while (waitpid(output->relay, NULL, 0) == -1 && errno == EINTR)
		;
}
