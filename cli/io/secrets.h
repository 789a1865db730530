/*
 * Masks the secrets that the command was given, wherever a message repeats them.
 *
 * Code that prints a store's address uses PUBLIC_ADDRESS().  This filter is for an address in the wrong
 * place, which getopt, nginx or any of our messages may quote as an option, a file name or a number.
 */
#ifndef IDEM_CLI_SECRETS_H
#define IDEM_CLI_SECRETS_H

#include <stdbool.h>
#include <stdio.h>

#include <idem/types.h>

/* Whether the text has an address with a password, the credentials of an Authorization header, or a part that
 * was remembered. */
bool secrets_are_in(const char *text);

/* Whether secrets_remember_path() has found any. */
bool secrets_are_in_paths(void);
/* Masks those in place, and any token in a path.  Returns the new length. */
size_t secrets_mask_paths(char *text, size_t len);

/* These report why they return false. */

/* Remembers the secrets in the text until the process ends. */
bool secrets_remember(const char *text);
/* The same for len bytes at offset, which is above 0, whatever they look like. */
bool secrets_remember_part(const char *text, size_t offset, size_t len);
/* The same for each argument.  Also masks them in the process list; argv then points to intact copies. */
bool secrets_take_arguments(char **argv);
/* Remembers the segments of a configured URL path that look secret. */
bool secrets_remember_path(struct idem_bytes path);
/* Replaces stdout or stderr with a line-buffered stream that writes "***" for all those secrets. */
bool secrets_filter(FILE **stream);

#endif
