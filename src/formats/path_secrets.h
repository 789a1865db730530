/*
 * Recognizes the secrets in URL paths, and masks them.  A secret path is often a webhook's only
 * authentication.
 *
 * These functions take any text that contains paths, such as a label or a message.
 */
#ifndef IDEM_FORMATS_PATH_SECRETS_H
#define IDEM_FORMATS_PATH_SECRETS_H

#include <idem/types.h>

/* The replacement for a secret.  It is shorter than any secret in a path, so masking works in place. */
#define IDEM_MASK "***"

enum idem_path_origin {
	/* a request's path often has ids and hashes, so only what looks like a token is a secret */
	IDEM_PATH_REQUESTED,
	IDEM_PATH_CONFIGURED, /* in a configured path, any random-looking segment is a secret too */
};

/* Moves *secret, which starts zeroed, to the next secret in the text.  False: there is none. */
bool idem_path_next_secret(struct idem_bytes text, enum idem_path_origin origin, struct idem_bytes *secret);

/* Masks each secret in the text, in place.  Returns the new length. */

size_t idem_path_mask(char *text, size_t len, enum idem_path_origin origin);

/* Masks each occurrence of a known secret in the text, in place.  Returns the new length. */
size_t idem_path_mask_copies(char *text, size_t len, struct idem_bytes secret);

#endif
