/*
 * Learns what has become of a reload, because nginx answers no signal.
 *
 * Its master renames a file when it has taken or refused the configuration; see nginx/gateway/state.c.  And
 * each configuration listens on a socket of its own, which refuses connections once the last of its workers
 * has stopped accepting.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

#define PATIENCE_MS 30000
#define POLL_MS 5

#define OLD_SOCKET "old"

/* A stop must not wait, and neither must the end of nginx. */
static bool
can_wait(pid_t nginx, uint64_t until_ms)
{
	siginfo_t child = {0};

	(void)nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
	return serve_now_ms() < until_ms && !serve_is_stop_pending() &&
	       waitid(P_PID, (id_t)nginx, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid == 0;
}

static bool
has_old_workers(const char *dir)
{
	int fd = serve_open_socket(dir, OLD_SOCKET, false);

	return fd != -1 && close(fd) == 0;
}

static bool
ask_nginx(const char *dir, int place, pid_t nginx)
{
	uint64_t until_ms = serve_now_ms() + PATIENCE_MS;
	int marker = openat(place, "reloading", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	if (marker == -1 || close(marker) == -1 || kill(nginx, SIGHUP) == -1) {
		say("cannot signal nginx: %s", strerror(errno));
		return false;
	}
	while (faccessat(place, "reloading", F_OK, 0) == 0 && can_wait(nginx, until_ms))
		;
	if (unlinkat(place, "refused", 0) == 0) {
		say("nginx refused the configuration, and the gateway's log says why; perhaps a new port is "
		    "in use, or a memory store has a new size");
		return false;
	}
	if (unlinkat(place, "reloading", 0) == 0 && !serve_is_stop_pending())
		say("nginx has not confirmed the reload; see the gateway's log");
	while (has_old_workers(dir) && can_wait(nginx, until_ms))
		;
	return true;
}

bool
serve_switch_generation(const char *dir, pid_t nginx, unsigned generation)
{
	int place = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char name[32];
	bool good;

	if (place == -1) {
		say("%s: %s", dir, strerror(errno));
		return false;
	}
	/* nginx removes the socket's name at once.  It has none if its path would be too long. */
	(void)snprintf(name, sizeof name, GENERATION_SOCKET, generation);
	if (linkat(place, name, place, OLD_SOCKET, 0) == -1 && errno != ENOENT)
		say("cannot wait for nginx's old workers: %s", strerror(errno));
	good = ask_nginx(dir, place, nginx);
	(void)unlinkat(place, OLD_SOCKET, 0);
	(void)close(place);
	return good;
}
