/*
 * Recognizes the header fields that identify who has sent a request that has no key.  Changing the lists of
 * field names would change stored ids.
 */
#ifndef IDEM_HTTP_CREDENTIALS_H
#define IDEM_HTTP_CREDENTIALS_H

#include "rules.h"

/* The usual names of credentials.  The list ends with NULL. */
extern const char *const idem_http_credentials[];

/* Tells whether one of the fields named in idem_http_credentials holds a secret. */
bool idem_http_has_credential(struct idem_fields fields);

/*
 * Guesses which secret in the request's fields has verified the caller.  Set has_id_cookie if a cookie looks
 * like an id.  The result is empty unless a field from idem_http_credentials is the only candidate.  Its data
 * is NULL if no such field is sent, or if there are several secrets.
 */
struct idem_bytes idem_http_guess_proof(struct idem_fields fields, bool has_id_cookie);

/* Tells whether a field's value is the secret in proof, with or without a scheme such as "Bearer". */
bool idem_http_is_proof(struct idem_bytes value, struct idem_bytes proof);

#endif
