/* The signature algorithms of tokens (RFC 7518, 8037 and 9864), computed by OpenSSL. */
#ifndef IDEM_ALGORITHM_H
#define IDEM_ALGORITHM_H

#include <openssl/evp.h>

#include <idem/types.h>

/* A set of algorithms has one bit for each. */
typedef uint32_t idem_algorithms;

/* The one of this name, or 0. */
idem_algorithms idem_algorithm_named(struct idem_bytes name);

/* All that work with a key of this type and curve.  *ret_type is a static name such as "EC P-256". */
idem_algorithms idem_algorithms_for(const EVP_PKEY *key, const char **ret_type);

/*
 * Whether key made this signature.  algorithm is one of idem_algorithms_for(key).
 * IDEM_OK; IDEM_E_INVALID: it did not; IDEM_E_NOMEM.  May leave errors in OpenSSL's queue.
 */
int idem_algorithm_verify(idem_algorithms algorithm, EVP_PKEY *key, struct idem_bytes message,
                          struct idem_bytes signature) IDEM_MUST_CHECK;

#endif
