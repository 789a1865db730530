/* Reads a password from a file, which may be replaced while a store is open. */
#ifndef IDEM_STORES_SERVER_PASSWORD_H
#define IDEM_STORES_SERVER_PASSWORD_H

#include <idem/types.h>

/* The size includes the NUL.  The tokens of cloud providers take a few kilobytes. */
#define PASSWORD_MAX 16384

/*
 * Reads the file's only line, without a byte order mark or line end.  Follows symbolic links, and accepts any
 * owner and mode.  It may block, so call it off the loop's thread once a store is open.  option names the
 * file in messages, as in "password_file".  The caller must wipe password.  Returns IDEM_OK, or
 * IDEM_E_INVALID with the reason in why.
 */
int idem_password_read(const char *option, const char *path, char password[PASSWORD_MAX], char *why,
                       size_t cap) IDEM_MUST_CHECK;

#endif
