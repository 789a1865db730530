/* The signals that "idem serve" blocks and waits for. */
#include <signal.h>
#include <unistd.h>

#include "serve/serve.h"

void
serve_get_early_signals(sigset_t *ret)
{
	(void)sigemptyset(ret);
	(void)sigaddset(ret, SIGHUP);
	(void)sigaddset(ret, SIGUSR1);
}

void
serve_get_watched_signals(sigset_t *ret)
{
	static const int numbers[] = {SIGHUP, SIGINT, SIGTERM, SIGQUIT, SIGUSR1, SIGCHLD};

	(void)sigemptyset(ret);
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		(void)sigaddset(ret, numbers[i]);
}

static void
exit_at_once(int number)
{
	_exit(128 + number);
}

void
serve_expect_signals(void)
{
	const struct sigaction action = {.sa_handler = exit_at_once};
	sigset_t early;

	serve_get_early_signals(&early);
	(void)sigprocmask(SIG_BLOCK, &early, NULL);
	/* If our parent ignores SIGCHLD, we would never learn that nginx has ended. */
	(void)signal(SIGCHLD, SIG_DFL);
	/* Process 1 of a container loses a signal that is neither blocked nor handled. */
	if (getpid() == 1) {
		(void)sigaction(SIGTERM, &action, NULL);
		(void)sigaction(SIGINT, &action, NULL);
		(void)sigaction(SIGQUIT, &action, NULL);
	}
}

bool
serve_is_stop_pending(void)
{
	sigset_t pending;

	return sigpending(&pending) == 0 &&
	       (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1 ||
	        sigismember(&pending, SIGQUIT) == 1);
}
