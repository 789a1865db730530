/* Reads answers from the terminal. */
#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "io/message.h"
#include "setup/setup.h"

#define ANSWER_MAX 65536

static struct termios usual;

static _Noreturn void
give_up(const char *why)
{
	(void)putchar('\n');
	say("%s; nothing was written", why);
	exit(EXIT_NO);
}

static void
restore(void)
{
	/*
	 * TCSAFLUSH discards unread input, so that further lines of a pasted secret do not become answers or
	 * shell commands.
	 */
	(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &usual);
}

static void
restore_and_end(int number)
{
	restore();
	(void)raise(number);
}

static bool
has_more_input(void)
{
	return poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) == 1;
}

/*
 * "is_edited" tells whether the terminal does the line editing.  If not, this function handles the erase,
 * kill and EOF keys.  Returns NULL at the end of the input.
 */
static char *
read_answer(const char *prompt, bool is_edited)
{
	char *line = pool_alloc(ANSWER_MAX + 1);
	size_t len = 0;
	cc_t key = 0;

	(void)printf("   %s: ", prompt);
	(void)fflush(stdout);
	while (key != '\n' || (!is_edited && has_more_input())) {
		if (len == ANSWER_MAX || read(STDIN_FILENO, &key, 1) != 1 ||
		    (!is_edited && key == usual.c_cc[VEOF]))
			return NULL;
		if (!is_edited && key == usual.c_cc[VKILL])
			len = 0;
		else if (is_edited || key != usual.c_cc[VERASE])
			line[len++] = (char)key;
		else if (len > 0)
			len--;
	}
	while (len > 0 && isspace((unsigned char)line[len - 1]))
		len--;
	line[len] = '\0';
	return line + strspn(line, " \t");
}

const char *
terminal_ask(const char *prompt)
{
	const char *answer = read_answer(prompt, true);

	if (answer == NULL)
		give_up("no answer");
	return answer;
}

const char *
terminal_demand(const char *prompt)
{
	const char *answer = "";

	while (answer[0] == '\0')
		answer = terminal_ask(prompt);
	return answer;
}

const char *
terminal_ask_secret(const char *prompt)
{
	static const int signals[] = {SIGINT, SIGQUIT, SIGTERM};
	const struct sigaction action = {.sa_handler = restore_and_end, .sa_flags = (int)SA_RESETHAND};
	struct termios hidden;
	const char *answer;

	if (tcgetattr(STDIN_FILENO, &usual) == -1)
		give_up(strerror(errno));
	for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
		if (sigaction(signals[i], &action, NULL) == -1)
			give_up(strerror(errno));
	hidden = usual;
	/* A terminal that edits lines cuts them at 4 kB, and tokens can be longer. */
	hidden.c_lflag &= ~(tcflag_t)(ECHO | ICANON);
	hidden.c_cc[VMIN] = 1;
	hidden.c_cc[VTIME] = 0;
	/* disables Ctrl-Z, after which the shell would switch the echo on */
	hidden.c_cc[VSUSP] = _POSIX_VDISABLE;
	if (tcsetattr(STDIN_FILENO, TCSANOW, &hidden) == -1)
		give_up(strerror(errno));
	answer = read_answer(prompt, false);
	restore();
	if (answer == NULL)
		give_up("no answer");
	(void)putchar('\n');
	return answer;
}
