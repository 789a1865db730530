/* Encrypts and decrypts the payload of one cell. */
#ifndef IDEM_STORES_ENCRYPTION_CIPHER_H
#define IDEM_STORES_ENCRYPTION_CIPHER_H

#include "keyring.h"

/* A copy of a keyring, and OpenSSL's contexts for it.  It belongs to one thread. */
struct idem_cipher;

/* IDEM_OK or IDEM_E_NOMEM. */
int idem_cipher_new(const struct idem_keyring *keyring, struct idem_cipher **ret_cipher) IDEM_MUST_CHECK;
void idem_cipher_free(struct idem_cipher *cipher);

/*
 * The cell's payload, encrypted with the first key; the caller frees it.  IDEM_OK; IDEM_E_FULL: it would be
 * longer than IDEM_PAYLOAD_MAX; IDEM_E_RANDOM; IDEM_E_NOMEM.
 */
int idem_cipher_encrypt(struct idem_cipher *cipher, const struct idem_id *id, const struct idem_cell *cell,
                        void **ret_payload, size_t *ret_len) IDEM_MUST_CHECK;

/*
 * The cell's payload, decrypted; the caller frees it.  IDEM_OK; IDEM_E_INVALID: it is not encrypted;
 * IDEM_E_ENCRYPTED: its key is not in the keyring; IDEM_E_CORRUPT: it was changed, or belongs to another
 * cell; IDEM_E_NOMEM.
 */
int idem_cipher_decrypt(struct idem_cipher *cipher, const struct idem_id *id, const struct idem_cell *cell,
                        void **ret_payload, size_t *ret_len) IDEM_MUST_CHECK;

/*
 * Tells whether a payload is encrypted with its label.  The part that a scan shows suffices.  A client cannot
 * feign that with the key "encrypted".
 */
bool idem_payload_hides_label(struct idem_bytes payload);

/*
 * Decrypts a record's head and label from the part of its envelope that a scan shows, and returns their
 * length.  Returns 0 if the label is not hidden, is longer than 139 bytes, or cannot be decrypted.
 *
 * The result is NOT AUTHENTICATED, because the tag covers the whole record.  Whoever can write to the store
 * can change the label, or lengthen it so that it includes the record's next bytes.  So show it only to those
 * who may read whole records.
 */
size_t idem_cipher_peek_label(struct idem_cipher *cipher, struct idem_bytes payload,
                              uint8_t out[IDEM_SCAN_PAYLOAD]);

/* The same with the cipher of an encrypting store.  Returns 0 for any other store. */
size_t idem_store_peek_label(struct idem_store *store, struct idem_bytes payload,
                             uint8_t out[IDEM_SCAN_PAYLOAD]);

#endif
