/*
 * Guesses from a header's name whether it holds a key or the id of a webhook delivery.  The nginx module and
 * the idem command use this for their hints.
 */
#ifndef IDEM_KEY_HEADER_H
#define IDEM_KEY_HEADER_H

#include <idem/types.h>

enum idem_key_likeness {
	IDEM_UNLIKE_KEY,
	IDEM_MAY_BE_KEY, /* some kind of id, such as X-Request-Id */
	IDEM_LIKE_KEY,   /* such as X-Idempotency-Key or Svix-Id */
};

enum idem_key_likeness idem_header_key_likeness(struct idem_bytes name);

/* Returns the name of the contract whose senders this header identifies, or NULL. */
const char *idem_header_contract(struct idem_bytes name);

#endif
