/*
 * Masks the secrets that the command was given, wherever a message repeats them.
 *
 * Code that knowingly prints a store's address uses PUBLIC_ADDRESS() instead.  This filter catches an address
 * that the user has typed in the wrong place.  Messages of getopt, nginx or Idem may quote such an address as
 * an option, a file name or a number.
 */
#ifndef IDEM_CLI_SECRETS_H
#define IDEM_CLI_SECRETS_H

#include <stdbool.h>
#include <stdio.h>

#include <idem/types.h>

/*
 * Tells whether the text holds an address with a password, or the credentials of an Authorization header.  It
 * is also true for a text that was passed to secrets_remember_part().
 */
bool secrets_are_in(const char *text);

/* Tells whether secrets_remember_path() has found any secret. */
bool secrets_are_in_paths(void);
/*
 * Masks, in place, the secrets from secrets_remember_path() and any other token in a URL path.  Returns the
 * text's new length.
 */
size_t secrets_mask_paths(char *text, size_t len);

/* The functions below print the reason before they return false. */

/* Remembers the secrets in the text until the process ends. */
bool secrets_remember(const char *text);
/*
 * Remembers the len bytes of text at offset as a secret, whatever they look like.  The offset must be above
 * 0.
 */
bool secrets_remember_part(const char *text, size_t offset, size_t len);
/*
 * Remembers the secrets in each argument, and masks them in the process list.  Afterwards, argv points to
 * unmasked copies.
 */
bool secrets_take_arguments(char **argv);
/* Remembers the segments of a configured URL path that look secret. */
bool secrets_remember_path(struct idem_bytes path);
/*
 * Replaces stdout or stderr with a line-buffered stream that writes "***" in place of each remembered secret.
 */
bool secrets_filter(FILE **stream);

#endif
