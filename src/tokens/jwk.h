/* One JSON Web Key (RFC 7517). */
#ifndef IDEM_JWK_H
#define IDEM_JWK_H

#include "keyset.h"

/*
 * Reads the JWK into *key, and sets key->id.  A usable key also gets key->material and key->algorithms.  Any
 * other key gets the reason in key->skipped.  Returns IDEM_OK or IDEM_E_NOMEM.
 */
int idem_jwk_read(struct idem_jose_object *jwk, struct idem_keyset_key *key) IDEM_MUST_CHECK;

#endif
