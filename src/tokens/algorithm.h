/* The signature algorithms of tokens (RFC 7518, 8037 and 9864), computed by OpenSSL. */
#ifndef IDEM_ALGORITHM_H
#define IDEM_ALGORITHM_H

#include <openssl/evp.h>

#include <idem/types.h>

/* A set of algorithms has one bit for each. */
typedef uint32_t idem_algorithms;

/* Returns the bit of the algorithm with this name, or 0 if the name is unknown. */
idem_algorithms idem_algorithm_named(struct idem_bytes name);

/*
 * Returns the algorithms that work with the key's type and curve.  Sets *ret_type to a static name such as
 * "RSA" or "EC P-256".
 */
idem_algorithms idem_algorithms_for(const EVP_PKEY *key, const char **ret_type);

/*
 * Whether key made this signature.  algorithm is one of idem_algorithms_for(key).
 * IDEM_OK; IDEM_E_INVALID: it did not; IDEM_E_NOMEM.  May leave errors in OpenSSL's queue.
 */
int idem_algorithm_verify(idem_algorithms algorithm, EVP_PKEY *key, struct idem_bytes message,
                          struct idem_bytes signature) IDEM_MUST_CHECK;

#endif
