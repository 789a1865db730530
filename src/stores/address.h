/*
 * Keeps the secrets in a store's address out of messages.
 *
 * These functions take any text, because it is the wrong addresses that messages quote: the scheme may be
 * missing, and a password may hold any character without percent-encoding.  In doubt they hide too much.
 */
#ifndef IDEM_STORES_ADDRESS_H
#define IDEM_STORES_ADDRESS_H

#include <idem/types.h>

#define ADDRESS_MAX 1024

/*
 * The address as it may be printed: without user, password and options, and with "***" for whatever cannot
 * be told from a password.  Reads at most len bytes (SIZE_MAX: up to the NUL).  Returns buf.
 */
char *idem_address_public(const char *text, size_t len, char buf[ADDRESS_MAX]);

/* The same for a string.  The result lives until the end of the enclosing block. */
#define PUBLIC_ADDRESS(text) idem_address_public(text, SIZE_MAX, (char[ADDRESS_MAX]){0})

/* Parts of the text, which may overlap.  A length of 0 means that there is none. */
struct address_secrets {
	struct idem_bytes password; /* up to the last "@" */
	struct idem_bytes option;   /* everything after the first "password=" or the like */
};

struct address_secrets idem_address_secrets(const char *text);
bool idem_address_has_secret(const char *text);

/* Whether a parser could take a part of a password for the host, the port or the database. */
bool idem_address_is_ambiguous(const char *text);

/*
 * Does idem_option_find_nested() with the options of the store that the URI names.  It is defined in uri.c,
 * so a plugin cannot call it.
 */
const char *idem_address_nested_option(const char *text);

/*
 * Returns how to correct a server's URI, if it has a nested option of the list or a mistake that would send
 * its password into messages.  Returns NULL otherwise.
 */
struct uri_option;
const char *idem_address_mistake(const struct uri_option *options, const char *text);

#endif
