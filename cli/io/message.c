/* What the commands say to people. */
#include "io/message.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

void
say(const char *format, ...)
{
	va_list arguments;

	(void)fflush(stdout); /* in order, where both go to one place */
	if (isatty(STDERR_FILENO) != 0)
		(void)fputs("\r\033[K", stderr); /* a bar may be there */
	(void)fputs("idem: ", stderr);
	va_start(arguments, format);
	(void)vfprintf(stderr, format, arguments);
	va_end(arguments);
	(void)fputc('\n', stderr);
}

bool
agreed(bool yes, const char *format, ...)
{
	va_list arguments;
	int answer, rest;

	if (yes)
		return true;
	if (isatty(STDIN_FILENO) == 0) {
		say("no terminal; pass --yes");
		return false;
	}
	va_start(arguments, format);
	(void)vfprintf(stderr, format, arguments);
	va_end(arguments);
	(void)fputs(" [y/N] ", stderr);
	(void)fflush(stderr);
	answer = rest = getchar();
	while (rest != '\n' && rest != EOF)
		rest = getchar();
	if (answer == 'y' || answer == 'Y')
		return true;
	say("nothing was changed");
	return false;
}
