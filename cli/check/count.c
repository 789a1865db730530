/* Runs the command of --count. */
#define _GNU_SOURCE /* pipe2() */
#include "check/count.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check/clock.h"
#include "check/mask.h"
#include "io/pool.h"

#define OUTPUT_BYTES 512

/* Captures the command's standard output or standard error. */
struct output {
	int ends[2];
	char text[OUTPUT_BYTES];
	size_t len;
};

/* Starts the command in its own process group, so that a whole pipeline can be killed. */
static pid_t
start(const char *command, struct output outputs[2])
{
	pid_t pid;

	if (pipe2(outputs[0].ends, O_CLOEXEC) != 0 || pipe2(outputs[1].ends, O_CLOEXEC) != 0)
		return -1;
	pid = fork();
	if (pid > 0)
		(void)setpgid(pid, pid); /* fails only if the child has already set its group */
	if (pid != 0)
		return pid;
	if (setpgid(0, 0) == 0 && dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) != -1 &&
	    dup2(outputs[0].ends[1], STDOUT_FILENO) != -1 && dup2(outputs[1].ends[1], STDERR_FILENO) != -1)
		(void)execl("/bin/sh", "sh", "-c", command, (char *)NULL);
	_exit(127);
}

static void
close_end(int *end)
{
	if (*end != -1)
		(void)close(*end);
	*end = -1;
}

/*
 * Reads the available output, and keeps only as much as fits in text.  Returns false if nothing has arrived.
 */
static bool
collect(struct output outputs[2], int wait_ms)
{
	struct pollfd ready[2] = {{outputs[0].ends[0], POLLIN, 0}, {outputs[1].ends[0], POLLIN, 0}};

	if (poll(ready, 2, ready[0].fd == -1 && ready[1].fd == -1 ? 1 : wait_ms) <= 0)
		return false;
	for (size_t i = 0; i < 2; i++) {
		struct output *output = &outputs[i];
		size_t room = OUTPUT_BYTES - 1 - output->len;
		char rest[4096];
		ssize_t len;

		if (ready[i].revents == 0)
			continue;
		len = room > 0 ? read(ready[i].fd, output->text + output->len, room)
		               : read(ready[i].fd, rest, sizeof rest);
		if (len <= 0)
			close_end(&output->ends[0]);
		else if (room > 0)
			output->len += (size_t)len;
	}
	return true;
}

/* Waits for the command to exit.  Returns false if it was killed because of the timeout or a signal. */
static bool
await(pid_t pid, struct output outputs[2], uint64_t timeout_ms, int *ret_status)
{
	uint64_t deadline_ms = clock_ms() + timeout_ms;

	while (clock_ms() < deadline_ms && clock_interrupted() == 0) {
		if (waitpid(pid, ret_status, WNOHANG) == pid) {
			(void)collect(outputs, 0);
			return true;
		}
		(void)collect(outputs, 50);
	}
	(void)kill(-pid, SIGKILL);
	(void)waitpid(pid, NULL, 0);
	return false;
}

/* Accepts one line that begins with a number.  Text may follow, because "wc -l FILE" adds the file's name. */
static bool
read_number(const char *text, long long *ret_number)
{
	char *end;
	long long number;

	text += strspn(text, " \t\r\n");
	errno = 0;
	number = strtoll(text, &end, 10);
	if (errno != 0 || !isdigit((unsigned char)text[0]) || (*end != '\0' && !isspace((unsigned char)*end)))
		return false;
	end += strcspn(end, "\n");
	if (end[strspn(end, " \t\r\n")] != '\0')
		return false;
	*ret_number = number;
	return true;
}

const char *
count_run(const char *command, uint64_t timeout_ms, long long *ret_count)
{
	struct output outputs[2] = {{.ends = {-1, -1}}, {.ends = {-1, -1}}};
	pid_t pid = start(command, outputs);
	int error = errno, status = 0;
	long long count = -1;
	bool ended;

	close_end(&outputs[0].ends[1]);
	close_end(&outputs[1].ends[1]);
	ended = pid != -1 && await(pid, outputs, timeout_ms, &status);
	close_end(&outputs[0].ends[0]);
	close_end(&outputs[1].ends[0]);
	if (pid == -1)
		return pool_printf("could not be started: %s", strerror(error));
	if (!ended)
		return "did not end within --timeout";
	if (!WIFEXITED(status))
		return pool_printf("was ended by signal %d", WTERMSIG(status));
	/* "grep -c" prints 0 and exits with 1. */
	if (read_number(outputs[0].text, &count) &&
	    WEXITSTATUS(status) <= (count == 0 && outputs[1].len == 0)) {
		*ret_count = count;
		return NULL;
	}
	if (WEXITSTATUS(status) != 0)
		return pool_printf("exited with %d%s%s", WEXITSTATUS(status), outputs[1].len > 0 ? ": " : "",
		                   masked(outputs[1].text));
	return pool_printf("must print one number, but printed \"%s\"", masked(outputs[0].text));
}
