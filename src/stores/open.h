/* The steps of opening a store by its URI, for hosts that do something between them. */
#ifndef IDEM_STORES_OPEN_H
#define IDEM_STORES_OPEN_H

#include <idem/encryption.h>

#include "kinds.h"

/* Each returns a library status, and may explain a failure in why. */

/* Parses a URI as idem_uri_parse() does. */
int idem_uri_read(const char *text, struct store_uri *ret_uri, char *why, size_t cap) IDEM_MUST_CHECK;

/* Reads the key file, and the caller frees *ret_keyring.  That stays untouched if there is no key file. */
int idem_uri_read_keyring(const struct store_uri *uri, struct idem_keyring **ret_keyring, char *why,
                          size_t cap) IDEM_MUST_CHECK;

/* Checks what the parser left to the store.  It creates nothing, and connects to nothing. */
int idem_uri_check(const struct store_uri *uri, const struct store_host *host, char *why,
                   size_t cap) IDEM_MUST_CHECK;

/* Opens the store, which encrypts its records unless keyring is NULL. */
int idem_uri_open(const struct store_uri *uri, const struct store_host *host,
                  const struct idem_keyring *keyring, struct idem_store **ret_store, char *why,
                  size_t cap) IDEM_MUST_CHECK;

#endif
