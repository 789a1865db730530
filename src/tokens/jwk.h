/* One JSON Web Key (RFC 7517). */
#ifndef IDEM_JWK_H
#define IDEM_JWK_H

#include "keyset.h"

/*
 * Sets the id, and either the material and the algorithms that the JWK allows, or the reason to skip it.
 * IDEM_OK or IDEM_E_NOMEM.
 */
int idem_jwk_read(struct idem_jose_object *jwk, struct idem_keyset_key *key) IDEM_MUST_CHECK;

#endif
