/* idem health: asks the running gateway whether it is ready, for a container that has no HTTP client. */
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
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
exchange(int fd, const struct sockaddr_un *address, char *answer, size_t size)
{
	static const char request[] = "GET /readyz HTTP/1.0\r\n\r\n";
	const struct timeval timeout = {.tv_sec = TIMEOUT_S};
	size_t len = 0;
	ssize_t more;

	if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == -1 ||
	    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == -1 ||
	    connect(fd, (const struct sockaddr *)address, sizeof *address) == -1 ||
	    send(fd, request, sizeof request - 1, MSG_NOSIGNAL) == -1)
		return false;
	while ((more = recv(fd, answer + len, size - 1 - len, 0)) > 0)
		len += (size_t)more;
	answer[len] = '\0';
	return more == 0;
}

static void
ask(const struct sockaddr_un *address, struct tally *tally)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	char answer[4096];

	if (fd != -1 && exchange(fd, address, answer, sizeof answer)) {
		const char *body = strstr(answer, "\r\n\r\n");

		(void)fputs(body != NULL ? body + 4 : "not ready: the gateway has closed the connection\n",
		            stdout);
		tally->ready += strncmp(answer, "HTTP/1.1 200 ", 13) == 0;
		tally->asked++;
	} else if (errno != ECONNREFUSED) { /* a gateway that was killed leaves its socket behind */
		(void)printf("not ready: %s\n",
		             errno == EAGAIN ? "the gateway does not answer" : strerror(errno));
		tally->asked++;
	}
	if (fd != -1)
		(void)close(fd);
}

static bool
is_wanted(const char *place, const char *name)
{
	char link[PATH_MAX + NAME_MAX];
	struct stat wanted, used;

	(void)snprintf(link, sizeof link, "%s/%s/" CONFIG_LINK, place, name);
	return config == NULL || (stat(config, &wanted) == 0 && stat(link, &used) == 0 &&
	                          wanted.st_dev == used.st_dev && wanted.st_ino == used.st_ino);
}

static void
ask_all_in(const char *place, struct tally *tally)
{
	DIR *dir = opendir(place);
	const struct dirent *entry;

	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		struct sockaddr_un address = {.sun_family = AF_UNIX};
		struct stat st;

		if (strncmp(entry->d_name, DIRECTORY_PREFIX, strlen(DIRECTORY_PREFIX)) == 0 &&
		    snprintf(address.sun_path, sizeof address.sun_path, "%s/%s/" HEALTH_SOCKET, place,
		             entry->d_name) < (int)sizeof address.sun_path &&
		    lstat(address.sun_path, &st) == 0 && st.st_uid == geteuid() &&
		    is_wanted(place, entry->d_name))
			ask(&address, tally);
	}
	if (dir != NULL)
		(void)closedir(dir);
}

static int
run(struct context *context)
{
	struct tally tally = {0};

	(void)context;
	for (size_t i = 0; serve_temporary_place(i) != NULL; i++)
		ask_all_in(serve_temporary_place(i), &tally);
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
	.help = "Asks each \"idem serve\" of this user whether it is ready, as /readyz would. It needs no "
		"status listener.\v"
		"Exits with 0 if at least one runs and all are ready, and with 1 otherwise.\n\n"
		"Example:\n"
		"  docker exec gateway idem health",
	.options = {{"config", 0, "FILE", "Ask only the gateways that run FILE", .text = &config}},
	.run = run,
};
