/*
 * The one parser of a store's URI, for nginx, the command and the library.
 *
 * It finds the kind of store, and reads the common options and those of a local store.  A server's address
 * and options stay a URI, which that store's own parser reads.  Nothing is percent-decoded here.
 */
#ifndef IDEM_STORES_URI_H
#define IDEM_STORES_URI_H

#include <idem/lmdb.h>

#include "address.h"
#include "options.h"

/*
 * The parser trims these characters from a URI's end, unless the URI ends in a directory, a prefix or a
 * password.
 */
#define URI_WHITE_SPACE " \t\r\n"

struct store_kind;

struct store_uri {
	const struct store_kind *kind;

	/*
	 * Where the store is: a directory, "" for a memory store, or a server's URI.  That URI includes the
	 * password, but not the options that all kinds of store have.
	 */
	char *address;

	char *key_file;      /* NULL: not given */
	uint64_t timeout_ms; /* 0: not given */
	bool is_hurried;     /* connecting counts against the timeout, unless the URI has connect_timeout */
	size_t size;         /* in bytes; 0 if it is not given, but see idem_uri_size() */
	enum idem_lmdb_sync sync;

	unsigned given;                    /* the options that were set, as bits 1 << uri_option_type */
	const struct uri_option *repeated; /* an option whose earlier value was overridden, or NULL */
	size_t address_at, key_file_at;    /* where a directory and the key file begin in the URI's text */
};

enum uri_fault_type {
	URI_FAULT_NONE,
	URI_FAULT_NO_MEMORY,
	URI_FAULT_SCHEME,
	URI_FAULT_ADDRESS,
	URI_FAULT_NESTED,
	URI_FAULT_OPTION, /* the store has no such option, or the option has no such keyword */
	URI_FAULT_DUPLICATE,
	URI_FAULT_SIZE,
	URI_FAULT_SIZE_RANGE,
	URI_FAULT_TIMEOUT,
	URI_FAULT_KEY_FILE,
};

/* Why a URI was refused.  The caller writes its own message from this, or calls idem_uri_explain(). */
struct uri_fault {
	enum uri_fault_type type;
	const struct store_kind *kind;   /* NULL: the scheme is unknown */
	const struct uri_option *option; /* NULL: no known option is at fault */
	/* the invalid text without secrets; for URI_FAULT_NESTED, how to fix the URI */
	char text[ADDRESS_MAX];
};

/*
 * Parses a URI.  Returns IDEM_OK, and the caller then frees *ret_uri; or IDEM_E_INVALID or IDEM_E_NOMEM, and
 * fills in *ret_fault.
 */
int idem_uri_parse(const char *text, struct store_uri *ret_uri, struct uri_fault *ret_fault) IDEM_MUST_CHECK;

/*
 * Adds an option NAME=VALUE that is written as a separate word after the URI, as in nginx.conf.  The word
 * cannot override an option of the URI.  Returns the same as idem_uri_parse(), but the caller must free the
 * URI even after an error.
 */
int idem_uri_add_word(struct store_uri *uri, const char *word, struct uri_fault *ret_fault) IDEM_MUST_CHECK;

/*
 * Puts base, which ends with "/", before a relative directory and key file, and removes the slashes at the
 * directory's end.  Returns IDEM_OK or IDEM_E_NOMEM.
 */
int idem_uri_resolve(struct store_uri *uri, struct idem_bytes base) IDEM_MUST_CHECK;

/* Returns the size that was given, or else the default of a gateway. */
size_t idem_uri_size(const struct store_uri *uri);

/* Tells whether a server's URI has the option with this value, which is a short keyword. */
bool idem_uri_has_option(const struct store_uri *uri, const char *name, const char *keyword);

/* Wipes the password and frees the texts.  A zeroed URI may be freed too. */
void idem_uri_free(struct store_uri *uri);

/* Writes one sentence with the cause and the fix, cut to cap bytes with its NUL. */
void idem_uri_explain(const struct uri_fault *fault, char *why, size_t cap);

#endif
