/*
 * idem/encryption.h - encrypted records, in any store.
 *
 * Most programs need nothing of this header: they add key_file=FILE to the URI of their store (idem/open.h,
 * idem/call.h).  It is for programs that open a store by its own function, or that read the key file before
 * they give up their privileges.
 *
 * An encrypting store wraps another store.  It encrypts each payload with AES-256-GCM, bound to the id,
 * fingerprint and state of its cell, and decrypts what cas() finds.  The rest of a cell, the status of a
 * response and, by default, the label stay readable.  Payloads that are not encrypted are read as they are.
 *
 * An encrypted payload is itself a record (idem/response.h): that of a response whose body was not kept.  A
 * reader that cannot decrypt it gets this record and no error, so it never executes the request again.  A
 * scan does not decrypt: it shows the beginning of this record, with the label.
 *
 * The key file is text of at most 64 kB.  "#" begins a comment.  Each line that is not empty is one of:
 *
 *   64 hexadecimal digits    a key ("openssl rand -hex 32").  The first one encrypts, all decrypt
 *   encrypt-labels           labels are encrypted too, and read IDEM_LABEL_ENCRYPTED
 *   decrypt-only             nothing is encrypted: for turning encryption on or off in several processes
 */
#ifndef IDEM_ENCRYPTION_H
#define IDEM_ENCRYPTION_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The most keys in one key file. */
#define IDEM_KEYRING_MAX 32

/* Characters of the name of an encryption key.  It is derived from the key, and is no secret. */
#define IDEM_KEY_NAME_LEN 16

/* What stands in the place of an encrypted label. */
#define IDEM_LABEL_ENCRYPTED "encrypted"

/* The contents of a key file.  It never changes, so any thread may use it, and a child of fork(2) too. */
struct idem_keyring;

/*
 * Reads a key file; the caller frees *ret_keyring.  IDEM_OK; IDEM_E_SYSTEM: the file cannot be read;
 * IDEM_E_INVALID: it is no key file; IDEM_E_NOMEM.  why (cap bytes, NUL included) gets one sentence after an
 * error, with nothing of the file's contents.  Any thread.
 */
IDEM_API int idem_keyring_read(const char *path, struct idem_keyring **ret_keyring, char *why,
                               size_t cap) IDEM_MUST_CHECK;

/* Erases the keys and frees them; NULL is allowed. */
IDEM_API void idem_keyring_free(struct idem_keyring *keyring);

/* How a store is to be encrypted. */
struct idem_encryption_options {
	const struct idem_keyring *keyring; /* required; read during the call only */
	struct idem_loop *loop;             /* required: the loop of the store */

	/* Told of responses that cannot be decrypted, at most once a minute for each cause.  May be NULL. */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;
};

/*
 * Replaces *store, which is open, by an encrypting store that owns it.  On the store's thread.  IDEM_OK;
 * IDEM_E_INVALID: something required is missing; IDEM_E_NOMEM.  After an error the store is closed and *store
 * is NULL, so that nothing is written in plain text by mistake.
 *
 * cas() has the errors of the wrapped store, and IDEM_E_NOMEM and IDEM_E_RANDOM.  A payload grows by 106
 * bytes and its label, which count toward the store's limits.
 */
IDEM_API int idem_store_encrypt(struct idem_store **store,
                                const struct idem_encryption_options *options) IDEM_MUST_CHECK;

/*
 * The store inside an encrypting store, which still owns it; any other store is returned itself.  For the
 * functions that take one kind of store, such as idem_lmdb_usage().  Any thread.
 */
IDEM_API struct idem_store *idem_store_unwrap(struct idem_store *store);

/*
 * If a payload is still encrypted: the name of its encryption key, IDEM_KEY_NAME_LEN hexadecimal digits
 * inside the payload, without a NUL.  Otherwise NULL.  Any thread.
 */
IDEM_API const char *idem_payload_key_name(struct idem_bytes payload);

#ifdef __cplusplus
}
#endif

#endif
