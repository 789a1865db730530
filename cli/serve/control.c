/* Both ends of the socket that control.h describes. */
#define _GNU_SOURCE /* accept4(), memfd_create(), struct ucred */
#include "serve/control.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "io/message.h"
#include "io/text.h"

#define CLIENT_PATIENCE_S 2
#define COMPARISON_PATIENCE_S 10
/*
 * A reload may wait for the download of a token issuer's keys, for the upstream's DNS lookup, and for nginx.
 */
#define GATEWAY_PATIENCE_S 120

/*
 * The first byte of each line of an answer says which part the line belongs to.  These are the bytes, in the
 * order of list_parts().
 */
#define KINDS "-+!?#"
#define RESULT_KIND '='

enum { PARTS = sizeof KINDS - 1 };

static void
list_parts(struct control_answer *answer, struct words *parts[PARTS])
{
	parts[0] = &answer->comparison.removed;
	parts[1] = &answer->comparison.added;
	parts[2] = &answer->comparison.risks;
	parts[3] = &answer->comparison.cures;
	parts[4] = &answer->messages;
}

void
control_free_answer(struct control_answer *answer)
{
	comparison_free(&answer->comparison);
	words_free(&answer->messages);
}

static bool
set_patience(int fd, time_t seconds)
{
	const struct timeval timeout = {.tv_sec = seconds};

	return setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
	       setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0;
}

/* ---- the gateway ---- */

int
control_listen(const char *dir)
{
	int fd = serve_open_socket(dir, CONTROL_SOCKET, true);

	if (fd == -1)
		say("\"idem reload\" will not reach this gateway: %s", strerror(errno));
	return fd;
}

static bool
is_owner(int client)
{
	struct ucred peer;
	socklen_t len = sizeof peer;

	return getsockopt(client, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

/* Redirects standard error to a file in memory.  Returns a duplicate of the original descriptor, or -1. */
static int
divert_messages(void)
{
	int file = memfd_create("messages", MFD_CLOEXEC),
	    kept = file != -1 ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0) : -1;

	if (kept != -1 && (fflush(stderr) != 0 || dup2(file, STDERR_FILENO) == -1)) {
		(void)close(kept);
		kept = -1;
	}
	if (file != -1)
		(void)close(file);
	return kept;
}

/* Undoes divert_messages(), and lists what was written meanwhile. */
static bool
collect_messages(int kept, struct words *messages)
{
	int fd = fflush(stderr) == 0 ? dup(STDERR_FILENO) : -1;
	FILE *file = fd != -1 ? fdopen(fd, "r") : NULL;
	bool good = dup2(kept, STDERR_FILENO) != -1 && file != NULL && fseek(file, 0, SEEK_SET) == 0;
	char *line = NULL;
	size_t cap = 0;

	(void)close(kept);
	while (good && getline(&line, &cap, file) != -1)
		good = words_add(messages, "%.*s", (int)strcspn(line, "\n"), line);
	free(line);
	if (file != NULL)
		(void)fclose(file);
	else if (fd != -1)
		(void)close(fd);
	return good;
}

static bool
send_line(int client, char kind, const char *text)
{
	return send(client, &kind, 1, MSG_NOSIGNAL) == 1 &&
	       send(client, text, strlen(text), MSG_NOSIGNAL) == (ssize_t)strlen(text) &&
	       send(client, "\n", 1, MSG_NOSIGNAL) == 1;
}

static bool
send_answer(int client, struct control_answer *answer)
{
	struct words *parts[PARTS];

	list_parts(answer, parts);
	for (size_t part = 0; part < PARTS; part++)
		for (size_t i = 0; i < parts[part]->count; i++)
			if (!send_line(client, KINDS[part], parts[part]->all[i]))
				return false;
	return send_line(client, RESULT_KIND, (char[]){(char)answer->result, '\0'});
}

void
control_serve(int listener,
              enum control_result (*obey)(void *data, enum control_request request,
                                          struct comparison *comparison),
              void *data)
{
	int client = accept4(listener, NULL, NULL, SOCK_CLOEXEC), kept;
	static const char requests[] = {CONTROL_COMPARE, CONTROL_TRY, CONTROL_RELOAD, CONTROL_FORCE,
	                                CONTROL_CONFIRM};
	struct control_answer answer = {0};
	char request;
	bool good;

	if (client == -1)
		return;
	if (!is_owner(client) || !set_patience(client, CLIENT_PATIENCE_S) ||
	    recv(client, &request, 1, 0) != 1 || memchr(requests, request, sizeof requests) == NULL) {
		(void)close(client);
		return;
	}
	kept = divert_messages();
	answer.result = obey(data, (enum control_request)request, &answer.comparison);
	good = kept == -1 || collect_messages(kept, &answer.messages);
	for (size_t i = 0; !control_only_looks((enum control_request)request) && i < answer.messages.count;
	     i++)
		(void)fprintf(stderr, "%s\n", answer.messages.all[i]);
	if (!send_answer(client, &answer) || !good)
		say("cannot send the whole answer to \"idem reload\": %s", strerror(errno));
	control_free_answer(&answer);
	(void)close(client);
}

/* ---- its clients ---- */

/* Tells whether the answer was whole. */
static bool
read_answer(FILE *in, struct control_answer *answer)
{
	struct words *parts[PARTS];
	char *line = NULL;
	size_t cap = 0;
	bool good = true;

	list_parts(answer, parts);
	errno = ECONNRESET;
	while (good && answer->result == 0 && getline(&line, &cap, in) > 1) {
		const char *kind = memchr(KINDS, line[0], PARTS);

		if (line[0] == RESULT_KIND)
			answer->result = (enum control_result)line[1];
		else if (kind != NULL)
			good = words_add(parts[kind - KINDS], "%.*s", (int)strcspn(line + 1, "\n"), line + 1);
	}
	free(line);
	return good && answer->result != 0 &&
	       answer->comparison.risks.count == answer->comparison.cures.count;
}

bool
control_ask(const char *dir, enum control_request request, struct control_answer *ret_answer)
{
	int fd = serve_open_socket(dir, CONTROL_SOCKET, false), error;
	FILE *in = fd != -1 ? fdopen(fd, "r") : NULL;
	bool good;

	*ret_answer = (struct control_answer){0};
	good = in != NULL &&
	       set_patience(fd, request == CONTROL_COMPARE ? COMPARISON_PATIENCE_S : GATEWAY_PATIENCE_S) &&
	       send(fd, &(char){(char)request}, 1, MSG_NOSIGNAL) == 1 && read_answer(in, ret_answer);
	error = errno;
	if (in != NULL)
		(void)fclose(in);
	else if (fd != -1)
		(void)close(fd);
	errno = error;
	return good;
}

static const char *
advise_reload(const struct comparison *comparison)
{
	if (comparison->risks.count > 0)
		return "first correct the risks listed below, and then run \"idem reload\"";
	for (size_t i = 0; i < comparison->removed.count; i++)
		if (strstr(comparison->removed.all[i], "required off") != NULL ||
		    strstr(comparison->removed.all[i], "required=off") != NULL)
			return "ask \"idem report\" whether all clients send keys, and then run \"idem "
			       "reload\"";
	return "run \"idem reload\"";
}

static void
tell_difference(const struct control_answer *answer, const char *config,
                void (*tell)(void *data, const char *text, const char *cure), void *data)
{
	const struct comparison *comparison = &answer->comparison;
	char *text = NULL;

	if (answer->result == CONTROL_INVALID) {
		if (set_text(&text, "the running gateway cannot load %s", config))
			tell(data, text, "\"idem reload --dry-run\" says why");
	} else if (comparison->removed.count + comparison->added.count > 0 &&
	           comparison_sum_up(comparison, &text) &&
	           set_text(&text, "the running gateway has not loaded %s: %s", config, text)) {
		tell(data, text, advise_reload(comparison));
	}
	for (size_t i = 0; i < comparison->risks.count; i++)
		if (set_text(&text, "with this file, %s", comparison->risks.all[i]))
			tell(data, text, comparison->cures.all[i]);
	free(text);
}

size_t
control_tell_differences(const char *config, void (*tell)(void *data, const char *text, const char *cure),
                         void *data)
{
	struct words dirs = {0};
	size_t count = 0;

	if (!serve_list_running(CONTROL_SOCKET, config, &dirs))
		tell(data, "cannot look for a running gateway", "try again");
	for (size_t i = 0; i < dirs.count; i++) {
		struct control_answer answer;

		if (control_ask(dirs.all[i], CONTROL_COMPARE, &answer)) {
			tell_difference(&answer, config, tell, data);
			count++;
		} else {
			tell(data, "the running gateway does not say whether it has loaded the file",
			     "see its log");
		}
		control_free_answer(&answer);
	}
	words_free(&dirs);
	return count;
}
