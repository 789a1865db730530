/*
 * Keeps the secrets in a store's address out of messages.
 *
 * These functions accept any text, because messages mostly quote invalid addresses.  The scheme may be
 * missing, and a password may hold any character without percent-encoding.  If a text is ambiguous, they hide
 * too much rather than too little.
 */
#ifndef IDEM_STORES_ADDRESS_H
#define IDEM_STORES_ADDRESS_H

#include <idem/types.h>

#define ADDRESS_MAX 1024

/*
 * Writes the address into buf in a form that is safe to print: without user, password and options, and with
 * "***" for anything that could be a password.  Reads at most len bytes (SIZE_MAX: up to the NUL).  Returns
 * buf.
 */
char *idem_address_public(const char *text, size_t len, char buf[ADDRESS_MAX]);

/* Calls idem_address_public() for a string.  The result lives until the end of the enclosing block. */
#define PUBLIC_ADDRESS(text) idem_address_public(text, SIZE_MAX, (char[ADDRESS_MAX]){0})

/* The secret parts of an address, which may overlap.  An absent part has the length 0. */
struct address_secrets {
	struct idem_bytes password; /* up to the last "@" */
	struct idem_bytes option;   /* everything after the first "password=" or the like */
};

struct address_secrets idem_address_secrets(const char *text);
bool idem_address_has_secret(const char *text);

/* Whether a parser could take a part of a password for the host, the port or the database. */
bool idem_address_is_ambiguous(const char *text);

/*
 * Returns advice if one of the store's options is misplaced inside the address or inside another option's
 * value.  Otherwise returns NULL.  A plugin cannot call this function, which is defined in uri.c.
 */
const char *idem_address_nested_option(const char *text);

/*
 * Checks a server's URI for an option that stands inside another value, and for mistakes that would leak its
 * password into messages.  Returns advice on how to correct the URI, or NULL if it has no such mistake.
 */
struct uri_option;
const char *idem_address_mistake(const struct uri_option *options, const char *text);

#endif
