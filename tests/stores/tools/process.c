/* The process of a server that a test starts. */
#include "process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../support/test.h"

#define RESERVED_MAX 32

/*
 * The latest ports stay bound, so that the system gives them to no other test while a server restarts.  With
 * SO_REUSEADDR, a socket that does not listen lets the server bind, and refuses connections.
 */
unsigned
free_port(void)
{
	static int reserved[RESERVED_MAX];
	static size_t count;
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_true(fd >= 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
	if (count >= RESERVED_MAX)
		(void)close(reserved[count % RESERVED_MAX]);
	reserved[count++ % RESERVED_MAX] = fd;
	return ntohs(address.sin_port);
}

void
process_exec(const char *directory, const char *const *words, int last_signal)
{
	int log;

	(void)prctl(PR_SET_PDEATHSIG, last_signal);
	if (chdir(directory) != 0)
		_exit(126);
	log = open("log", O_WRONLY | O_CREAT | O_APPEND, 0666);
	if (log < 0 || dup2(log, 1) < 0 || dup2(log, 2) < 0)
		_exit(126);
	(void)execvp(words[0], (char *const *)words);
	_exit(127);
}

bool
process_is_gone(pid_t *pid)
{
	if (waitpid(*pid, NULL, WNOHANG) != *pid)
		return false;
	*pid = 0;
	return true;
}

void
process_end(pid_t *pid, int signal)
{
	if (*pid == 0)
		return;
	assert_int_equal(kill(*pid, signal), 0);
	assert_int_equal(waitpid(*pid, NULL, 0), *pid);
	*pid = 0;
}
