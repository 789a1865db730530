/* What the commands say to people. */
#ifndef IDEM_CLI_MESSAGE_H
#define IDEM_CLI_MESSAGE_H

#include <stdbool.h>

/* "idem: ...", on stderr. */
void say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Says so, and returns false. */
static inline bool
out_of_memory(void)
{
	say("out of memory");
	return false;
}

/* Asks on the terminal, if there is one; yes: it is agreed already.  False, said why: it is not. */
bool agreed(bool yes, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
