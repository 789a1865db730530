/* Opens a store by its URI in separate steps, for callers that have work to do between the steps. */
#ifndef IDEM_STORES_OPEN_H
#define IDEM_STORES_OPEN_H

#include <idem/encryption.h>

#include "kinds.h"

/* Each returns a library status, and may explain a failure in why. */

/* Parses a URI as idem_uri_parse() does. */
int idem_uri_read(const char *text, struct store_uri *ret_uri, char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Reads the URI's key file into *ret_keyring, which the caller frees.  Without a key file, *ret_keyring stays
 * unchanged.
 */
int idem_uri_read_keyring(const struct store_uri *uri, struct idem_keyring **ret_keyring, char *why,
                          size_t cap) IDEM_MUST_CHECK;

/*
 * Checks the parts of the URI that idem_uri_parse() does not.  It creates nothing, and connects to nothing.
 */
int idem_uri_check(const struct store_uri *uri, const struct store_host *host, char *why,
                   size_t cap) IDEM_MUST_CHECK;

/* Opens the store, which encrypts its records unless keyring is NULL. */
int idem_uri_open(const struct store_uri *uri, const struct store_host *host,
                  const struct idem_keyring *keyring, struct idem_store **ret_store, char *why,
                  size_t cap) IDEM_MUST_CHECK;

#endif
