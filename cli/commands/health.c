/* idem health: asks the running gateway whether it is ready, for a container that has no HTTP client. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "io/message.h"
#include "runner/command.h"
#include "serve/serve.h"

#define TIMEOUT_S 3

static const char *config;

struct tally {
	unsigned asked, ready;
};

/* Reads until the gateway closes.  False: errno says why. */
static bool
exchange(int fd, char *answer, size_t size)
{
	static const char request[] = "GET /readyz HTTP/1.0\r\n\r\n";
	const struct timeval timeout = {.tv_sec = TIMEOUT_S};
	size_t len = 0;
	ssize_t more;

	if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == -1 ||
	    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == -1 ||
	    send(fd, request, sizeof request - 1, MSG_NOSIGNAL) == -1)
		return false;
	while ((more = recv(fd, answer + len, size - 1 - len, 0)) > 0)
		len += (size_t)more;
	answer[len] = '\0';
	return more == 0;
}

static void
ask(const char *dir, struct tally *tally)
{
	int fd = serve_open_socket(dir, HEALTH_SOCKET, false);
	char answer[4096];

	if (fd != -1 && exchange(fd, answer, sizeof answer)) {
		const char *body = strstr(answer, "\r\n\r\n");

		(void)fputs(
			body != NULL
				? body + 4
				: "not ready: the gateway closed the connection without a complete answer\n",
			stdout);
		tally->ready += strncmp(answer, "HTTP/1.1 200 ", 13) == 0;
		tally->asked++;
	} else {
		(void)printf("not ready: %s\n",
		             errno == EAGAIN ? "the gateway does not answer" : strerror(errno));
		tally->asked++;
	}
	if (fd != -1)
		(void)close(fd);
}

/*
 * Without --config, lists all gateways of this user, whichever file they read.  If none is found, searches
 * for the gateways of ./idem.conf, because that search covers more directories.
 */
static bool
list_gateways(struct words *dirs)
{
	struct words of_file = {0};
	bool good;

	if (!serve_list_running(HEALTH_SOCKET, config, dirs))
		return false;
	if (config != NULL || !serve_has_safe_config() || getenv("IDEM_SERVE_CONFIG") != NULL)
		return true;
	if (dirs->count == 0)
		return serve_list_running(HEALTH_SOCKET, CONFIG_FILE, dirs);
	good = serve_list_running(HEALTH_SOCKET, CONFIG_FILE, &of_file);
	if (good && (of_file.count == 0 || !words_have(dirs, of_file.all[0])))
		say("this answer is from gateways that do not read ./" CONFIG_FILE
		    "; to ask only the gateway of that file, pass --config " CONFIG_FILE);
	words_free(&of_file);
	return good;
}

static int
run(struct context *context)
{
	struct tally tally = {0};
	struct words dirs = {0};

	(void)context;
	if (list_gateways(&dirs))
		for (size_t i = 0; i < dirs.count; i++)
			ask(dirs.all[i], &tally);
	words_free(&dirs);
	if (tally.asked == 0)
		say("no gateway is listening%s: run this as the user of \"idem serve\", and with its TMPDIR",
		    config != NULL ? " with that file" : "");
	else if (tally.ready < tally.asked)
		say("the gateway is not ready; its log says why");
	return tally.asked > 0 && tally.ready == tally.asked ? EXIT_DONE : EXIT_NO;
}

const struct command command_health = {
	.name = "health",
	.summary = "ask whether the running gateway is ready",
	.help = "Asks each gateway that runs on this machine as your user whether it is ready for requests. "
		"The result is the same as from the HTTP health check /readyz.\v"
		"Exits with 0 if at least one gateway runs and all are ready, and with 1 otherwise.\n\n"
		"Example:\n"
		"  docker exec gateway idem health",
	.options = {{"config", 0, "FILE", "Ask only the gateways that run FILE", .text = &config}},
	.run = run,
};
