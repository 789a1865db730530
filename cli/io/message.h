/* What the commands say to people. */
#ifndef IDEM_CLI_MESSAGE_H
#define IDEM_CLI_MESSAGE_H

/* "idem: ...", on stderr. */
void say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Asks on the terminal, if there is one; yes: it is agreed already.  False, said why: it is not. */
_Bool agreed(_Bool yes, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
