/* The header fields that tell who sends a request without a key.  Stored ids depend on their lists. */
#ifndef IDEM_HTTP_CREDENTIALS_H
#define IDEM_HTTP_CREDENTIALS_H

#include "rules.h"

/* The usual names of credentials.  The list ends with NULL. */
extern const char *const idem_http_credentials[];

/* Tells whether one of those has a secret. */
bool idem_http_has_credential(struct idem_fields fields);

/* Tells whether a field can tell users apart, such as X-User-Token beside an application's key. */
bool idem_http_may_name_user(struct idem_bytes name);

/*
 * Returns the secret by which a login has verified the request, if that can only be one.  Otherwise the
 * result is empty, because any of them may be a user's.  A cookie can be it too, unless there is a usual
 * credential.
 */
struct idem_bytes idem_http_guess_proof(struct idem_fields fields, bool has_id_cookie);

/* Tells whether a field's value is that secret, with or without a scheme such as "Bearer". */
bool idem_http_is_proof(struct idem_bytes value, struct idem_bytes proof);

#endif
