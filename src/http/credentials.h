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

/* Tells whether a field can tell users apart, such as X-User-Token beside an application's key. */
bool idem_http_may_name_user(struct idem_bytes name);

/*
 * Guesses which of the request's secrets the login has checked.  The result is empty unless there is exactly
 * one candidate, because each of several secrets may identify a user.  "has_id_cookie" says that a cookie
 * looks like an id.  Such a cookie makes the result empty too, unless the request has one of
 * idem_http_credentials.
 */
struct idem_bytes idem_http_guess_proof(struct idem_fields fields, bool has_id_cookie);

/* Tells whether a field's value is the secret in proof, with or without a scheme such as "Bearer". */
bool idem_http_is_proof(struct idem_bytes value, struct idem_bytes proof);

#endif
