/*
 * Recognizes the secrets in URL paths, and masks them.  A webhook often has no other login than its path.
 *
 * The text may have other words around its paths, as a label or a message has.
 */
#ifndef IDEM_FORMATS_PATH_SECRETS_H
#define IDEM_FORMATS_PATH_SECRETS_H

#include <idem/types.h>

/* Every secret is longer than this. */
#define IDEM_MASK "***"

enum idem_path_origin {
	/* a request's path often has ids and hashes, so only what looks like a token is a secret */
	IDEM_PATH_REQUESTED,
	IDEM_PATH_CONFIGURED, /* a random segment counts too */
};

/* Moves *secret, which starts zeroed, to the next secret in the text.  False: there is none. */
bool idem_path_next_secret(struct idem_bytes text, enum idem_path_origin origin, struct idem_bytes *secret);

/* These two work in place, and return the new length. */

size_t idem_path_mask(char *text, size_t len, enum idem_path_origin origin);

/* Masks each copy of a secret that was found in another text. */
size_t idem_path_mask_copies(char *text, size_t len, struct idem_bytes secret);

#endif
