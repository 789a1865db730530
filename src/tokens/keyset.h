/* The keys that verify tokens, read from a JWK set (RFC 7517), a single JWK, or PEM. */
#ifndef IDEM_KEYSET_H
#define IDEM_KEYSET_H

#include "../formats/jose.h"
#include "algorithm.h"

#define IDEM_KEYSET_MAX_BYTES (256 * 1024)

/* Bytes of a message about a set or one of its keys, with the NUL. */
#define IDEM_KEYSET_MESSAGE_LEN 512

struct idem_keyset_key {
	struct idem_bytes id; /* its "kid"; data is NULL if it has none.  Print it with idem_jose_show(). */
	const char *skipped;  /* NULL: it is usable.  Else the reason, such as "is a private key". */
	bool for_encryption;  /* it is skipped, but nothing is wrong with it */

	/* Only of a usable key. */
	const char *type; /* "RSA", "EC P-256", "Ed25519", "secret" and so on */
	bool is_secret;
	idem_algorithms algorithms;
	EVP_PKEY *material;
};

struct idem_keyset {
	struct idem_keyset_key *keys; /* in the order of the text */
	size_t count, usable, capacity;
	char *text; /* private: the ids point into it */
	size_t text_len;
};

/*
 * Reads a set.  A key that cannot verify tokens is listed as skipped (RFC 7517, section 5).
 * IDEM_OK: at least one key is usable, and the caller frees *ret_set.  IDEM_E_INVALID or IDEM_E_NOMEM: why
 * has a phrase such as "it is empty".  No message quotes key material.  OpenSSL's error queue stays as it
 * was.
 */
int idem_keyset_parse(struct idem_bytes text, char why[IDEM_KEYSET_MESSAGE_LEN],
                      struct idem_keyset **ret_set) IDEM_MUST_CHECK;

/* Removes all keys. */
void idem_keyset_clear(struct idem_keyset *set);

/* "set" may be NULL. */
void idem_keyset_free(struct idem_keyset *set);

/* Writes 'key 2 ("abc") is a private key, ...' for a skipped key, and 'key 1 ("def"): RSA' for a usable one.
 */
void idem_keyset_describe(const struct idem_keyset *set, size_t index, char text[IDEM_KEYSET_MESSAGE_LEN]);

#endif
