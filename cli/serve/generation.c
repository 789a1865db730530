/*
 * Finds out how a reload has ended.  It uses files, because nginx does not answer signals.  nginx's side is
 * in nginx/gateway/generation.c.
 *
 * nginx's master removes the file "reloading" if it accepts the new configuration, and otherwise renames that
 * file to "refused".  Each configuration also holds a lock on the file "generation" until its last worker has
 * stopped accepting connections.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

#define PATIENCE_MS 30000
#define POLL_MS 5

/* Returns the descriptor of a new, empty file, or -1 after logging the reason. */
static int
replace_file(const char *path)
{
	int fd = unlink(path) == 0 || errno == ENOENT ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;

	if (fd == -1)
		say("%s: %s", path, strerror(errno));
	return fd;
}

int
serve_new_generation(const char *dir)
{
	char path[PATH_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/generation", dir);
	return replace_file(path);
}

/*
 * Sleeps briefly, and tells whether to go on waiting.  The wait ends at until_ms, at a stop signal, or when
 * nginx exits.
 */
static bool
can_wait(pid_t nginx, uint64_t until_ms)
{
	siginfo_t child = {0};

	(void)nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
	return serve_now_ms() < until_ms && !serve_is_stop_pending() &&
	       waitid(P_PID, (id_t)nginx, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid == 0;
}

static enum serve_switch
ask_nginx(const char *dir, pid_t nginx, uint64_t until_ms)
{
	char asked[PATH_MAX + 16], refused[PATH_MAX + 16];
	int marker;

	(void)snprintf(asked, sizeof asked, "%s/reloading", dir);
	(void)snprintf(refused, sizeof refused, "%s/refused", dir);
	marker = replace_file(asked);
	if (marker == -1)
		return SWITCH_FAILED;
	if (close(marker) == -1 || kill(nginx, SIGHUP) == -1) {
		say("cannot signal nginx: %s", strerror(errno));
		return SWITCH_FAILED;
	}
	while (access(asked, F_OK) == 0 && can_wait(nginx, until_ms))
		;
	if (unlink(asked) == 0) {
		say("nginx has not confirmed the reload, and may still carry it out: see the gateway's log, "
		    "and reload again");
		return SWITCH_UNCONFIRMED;
	}
	if (unlink(refused) == 0) {
		say("nginx refused the configuration, and the gateway's log says why; perhaps a new port is "
		    "in use, or a memory store has a new size");
		return SWITCH_FAILED;
	}
	return SWITCH_DONE;
}

enum serve_switch
serve_switch_generation(const char *dir, pid_t nginx, int *generation)
{
	uint64_t until_ms = serve_now_ms() + PATIENCE_MS;
	int next = serve_new_generation(dir);
	enum serve_switch result;

	if (next == -1)
		return SWITCH_FAILED;
	result = ask_nginx(dir, nginx, until_ms);
	if (result != SWITCH_DONE) {
		(void)close(next);
		return result;
	}
	while (flock(*generation, LOCK_EX | LOCK_NB) == -1 && errno == EWOULDBLOCK &&
	       can_wait(nginx, until_ms))
		;
	(void)close(*generation);
	*generation = next;
	return SWITCH_DONE;
}
