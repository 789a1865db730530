/* A signed JSON Web Token (RFC 7519): whether it is valid, and what it says. */
#ifndef IDEM_JWT_H
#define IDEM_JWT_H

#include <idem/fingerprint.h>

#include "../formats/jwt_hints.h"
#include "keyset.h"

enum idem_jwt_result {
	IDEM_JWT_OK,
	IDEM_JWT_NO_MEMORY,

	/* From idem_jwt_open(). */
	IDEM_JWT_TOO_LONG,
	IDEM_JWT_OPAQUE, /* it does not even begin as a JWT, with a header that has "alg" */
	IDEM_JWT_PASETO,
	IDEM_JWT_ENCRYPTED,
	IDEM_JWT_COMPRESSED,
	IDEM_JWT_CRITICAL,
	IDEM_JWT_MALFORMED,

	/* From idem_jwt_check(). */
	IDEM_JWT_EXPIRED,
	IDEM_JWT_EARLY,
	IDEM_JWT_ISSUER,
	IDEM_JWT_AUDIENCE,

	/* From idem_jwt_verify(). */
	IDEM_JWT_UNSUPPORTED_ALGORITHM,
	IDEM_JWT_WRONG_ALGORITHM,
	IDEM_JWT_SIGNATURE,
	/* the signature is wrong and the JWT's header has "nonce", as in tokens for Microsoft Graph */
	IDEM_JWT_GRAPH,
	IDEM_JWT_SKIPPED_KEY,
	IDEM_JWT_UNKNOWN_KEY
};

/* Times are seconds since the epoch.  A text that the token lacks has NULL as its data. */
struct idem_jwt {
	struct idem_bytes key_id, issuer, subject;
	int64_t expires;    /* or IDEM_JWT_NEVER */
	int64_t not_before; /* or 0 */
	int64_t issued;     /* "iat", else "nbf", else 0 */
	size_t payload_len;
	struct idem_json claims;

	/* Private. */
	struct idem_bytes message, signature;
	struct idem_json header;
	idem_algorithms algorithm;
	bool has_nonce;
	uint8_t *decoded;
};

struct idem_jwt_rules {
	struct idem_bytes issuer;           /* empty: any */
	const struct idem_bytes *audiences; /* the token must name one of them, if there are any */
	size_t audience_count;
};

/* Takes a token apart and verifies nothing.  Close jwt whatever the result; text must last until then. */
enum idem_jwt_result idem_jwt_open(struct idem_jwt *jwt, struct idem_bytes text) IDEM_MUST_CHECK;
void idem_jwt_close(struct idem_jwt *jwt);

/*
 * A token is valid if idem_jwt_open() and these two functions accept it.  OpenSSL's error queue is left
 * unchanged.
 */
enum idem_jwt_result idem_jwt_check(const struct idem_jwt *jwt, const struct idem_jwt_rules *rules,
                                    int64_t now) IDEM_MUST_CHECK;
enum idem_jwt_result idem_jwt_verify(const struct idem_jwt *jwt,
                                     const struct idem_keyset *set) IDEM_MUST_CHECK;

/* Tells whether its header's "typ" names a kind of token that grants no access. */
bool idem_jwt_has_other_purpose(const struct idem_jwt *jwt);

/*
 * Computes the SHA-256 that identifies a cached token, or the contents of a key file.  It allocates nothing.
 * Returns false if OpenSSL fails.
 */
bool idem_jwt_sha256(struct idem_bytes text, uint8_t digest[IDEM_SHA256_LEN]) IDEM_MUST_CHECK;

/*
 * The functions below read a token's claims.  Their texts are UTF-8 without control characters, so they are
 * safe in a header.
 */

enum idem_jwt_claim {
	IDEM_JWT_CLAIM_FOUND,
	IDEM_JWT_CLAIM_ABSENT,  /* or null, or "" */
	IDEM_JWT_CLAIM_UNUSABLE /* duplicated, not a string or integer, or unsafe in a header */
};

/*
 * Also finds the tenant in an object or array, if the pointer names a claim that idem_jwt_read_tenant()
 * knows. *ret_text is valid until jwt is closed.
 */
enum idem_jwt_claim idem_jwt_claim(const struct idem_jwt *jwt, const struct idem_pointer *pointer,
                                   struct idem_bytes *ret_text);

/* Writes "ISSUER#SUBJECT" and returns its length: at most 3 * payload_len, and 0 without a usable subject. */
size_t idem_jwt_caller(const struct idem_jwt *jwt, char *out);

#endif
