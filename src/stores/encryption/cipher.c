/*
 * The encrypted form of a payload: the envelope.
 *
 * An envelope is an ordinary record (engine/response.c) of a response whose body was not kept.  Every version
 * of Idem answers such a record with "response-not-kept", and PostgreSQL's view can read it.
 *
 *   status           the response's; 100 if the payload is no response
 *   label            the payload's without a digest (engine/value.h), or "encrypted"
 *   header field     "encrypted with key": the key's name.  No HTTP field has a name with spaces
 *   trailer fields   "gcm": salt (12 bytes), nonce (12), authentication tag (16)
 *                    "enc": the whole payload under AES-256-GCM, in as many fields as its length needs
 *
 * The associated data are the cell's id, fingerprint and state (1 byte), and the envelope's status (2 bytes,
 * little-endian) and label.
 *
 * GCM allows 2^32 random nonces for one key (NIST SP 800-38D, section 8.3), which a busy gateway uses up in a
 * day.  So the AES key is derived: HMAC-SHA-256 of "idem record key" and a random salt, under the key from
 * the file.  A writer draws a new salt after SALT_USES payloads.
 */
#include "cipher.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include <idem/guard.h>
#include <idem/response.h>

#include "../../base/bytes.h"
#include "../../engine/value.h"

#define KEY_FIELD "encrypted with key"
#define NO_RESPONSE 100
#define PIECE_MAX ((size_t)8 << 20) /* the value of a field is shorter than 16 MB */
#define PIECES_MAX (IDEM_PAYLOAD_MAX / PIECE_MAX)

/*
 * A derivation costs more than encrypting a small payload, so this many payloads share one.  Two of their
 * random nonces are equal with a probability of 2^-77.  Summed over all salts, that stays within NIST's 2^-32
 * for 2^55 payloads.  An AES key encrypts at most 2^36 blocks, even if all payloads have the largest size.
 *
 * A forked or cloned process inherits the salt and its count.  That is safe, because no nonce depends on the
 * count, and it would take four million copies to reach GCM's limit.
 */
#define SALT_USES 1024
#define SALT_LEN 12

#define LITERAL(text) ((struct idem_bytes){text, sizeof(text) - 1})

/* OpenSSL's context, which keeps the AES key that was derived last. */
struct aes {
	EVP_CIPHER_CTX *context;
	const struct keyring_key *key; /* that it was derived from, or NULL if there is none */
	uint8_t salt[SALT_LEN];
};

struct idem_cipher {
	struct idem_keyring keyring;
	EVP_MAC_CTX *hmac;
	struct aes writer, reader; /* separate, so that a salt from the store is never used to encrypt */
	struct aes peeker;         /* for idem_cipher_peek_label() */
	unsigned salt_uses;        /* by the writer */
};

/* The value of the field "gcm". */
struct gcm {
	uint8_t salt[SALT_LEN], nonce[12], tag[16];
};

_Static_assert(sizeof(struct gcm) == 40, "it is stored as it is");

/* As EVP_CipherInit_ex2() numbers them. */
enum direction { DECRYPT = 0, ENCRYPT = 1, SAME_DIRECTION = -1 };

/* ---- OpenSSL ---- */

static bool
make_aes(struct aes *aes, enum direction direction)
{
	aes->context = EVP_CIPHER_CTX_new();
	return aes->context != NULL &&
	       EVP_CipherInit_ex2(aes->context, EVP_aes_256_gcm(), NULL, NULL, (int)direction, NULL) == 1;
}

static bool
make_contexts(struct idem_cipher *cipher)
{
	char digest[] = "SHA256";
	const OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
	                             OSSL_PARAM_END};
	EVP_MAC *hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);

	cipher->hmac = hmac != NULL ? EVP_MAC_CTX_new(hmac) : NULL;
	EVP_MAC_free(hmac);
	return cipher->hmac != NULL && EVP_MAC_CTX_set_params(cipher->hmac, params) == 1 &&
	       make_aes(&cipher->writer, ENCRYPT) && make_aes(&cipher->reader, DECRYPT) &&
	       make_aes(&cipher->peeker, ENCRYPT);
}

int
idem_cipher_new(const struct idem_keyring *keyring, struct idem_cipher **ret_cipher)
{
	struct idem_cipher *cipher = calloc(1, sizeof *cipher);

	if (cipher == NULL)
		return IDEM_E_NOMEM;
	cipher->keyring = *keyring;
	if (!make_contexts(cipher)) {
		idem_cipher_free(cipher);
		return IDEM_E_NOMEM;
	}
	*ret_cipher = cipher;
	return IDEM_OK;
}

void
idem_cipher_free(struct idem_cipher *cipher)
{
	if (cipher == NULL)
		return;
	EVP_MAC_CTX_free(cipher->hmac);
	EVP_CIPHER_CTX_free(cipher->writer.context);
	EVP_CIPHER_CTX_free(cipher->reader.context);
	EVP_CIPHER_CTX_free(cipher->peeker.context);
	OPENSSL_cleanse(cipher, sizeof *cipher);
	free(cipher);
}

static bool
derive_key(EVP_MAC_CTX *hmac, struct aes *aes, const struct keyring_key *key, const uint8_t salt[SALT_LEN])
{
	static const unsigned char purpose[] = "idem record key";
	uint8_t derived[32];
	size_t len;
	bool ok = EVP_MAC_init(hmac, key->secret, sizeof key->secret, NULL) == 1 &&
	          EVP_MAC_update(hmac, purpose, sizeof purpose - 1) == 1 &&
	          EVP_MAC_update(hmac, salt, SALT_LEN) == 1 &&
	          EVP_MAC_final(hmac, derived, &len, sizeof derived) == 1 &&
	          EVP_CipherInit_ex2(aes->context, NULL, derived, NULL, SAME_DIRECTION, NULL) == 1;

	OPENSSL_cleanse(derived, sizeof derived);
	aes->key = ok ? key : NULL;
	memcpy(aes->salt, salt, SALT_LEN);
	return ok;
}

/* Starts GCM for one payload. */
static bool
start(EVP_MAC_CTX *hmac, struct aes *aes, const struct keyring_key *key, const struct gcm *gcm)
{
	bool has_key = aes->key == key && memcmp(aes->salt, gcm->salt, SALT_LEN) == 0;

	return (has_key || derive_key(hmac, aes, key, gcm->salt)) &&
	       EVP_CipherInit_ex2(aes->context, NULL, NULL, gcm->nonce, SAME_DIRECTION, NULL) == 1;
}

/* out gets in.len bytes; NULL: they are associated data. */
static bool
update(struct aes *aes, struct idem_bytes in, uint8_t *out)
{
	int len;

	return in.len == 0 || EVP_CipherUpdate(aes->context, out, &len, in.data, (int)in.len) == 1;
}

static bool
associate(struct aes *aes, const struct idem_id *id, const struct idem_cell *cell,
          const struct idem_response *envelope)
{
	/* One call of OpenSSL costs more than this copy. */
	const struct {
		struct idem_id id;
		struct idem_fingerprint fingerprint;
		uint8_t numbers[3];
	} fixed = {*id,
	           cell->fingerprint,
	           {(uint8_t)cell->state, (uint8_t)envelope->status, (uint8_t)(envelope->status >> 8)}};

	_Static_assert(sizeof fixed == IDEM_ID_LEN + IDEM_FINGERPRINT_LEN + 3, "it has no padding");
	return update(aes, (struct idem_bytes){&fixed, sizeof fixed}, NULL) &&
	       update(aes, envelope->label, NULL);
}

/* When it decrypts, false means that the tag is wrong. */
static bool
finish(struct aes *aes)
{
	uint8_t none[EVP_MAX_BLOCK_LENGTH]; /* GCM has no last block */
	int len;

	return EVP_CipherFinal_ex(aes->context, none, &len) == 1;
}

/* ---- encrypting ---- */

/*
 * Each nonce comes straight from OpenSSL, which reseeds after a fork.  It does not notice that a running
 * machine was cloned, so the cell's id is mixed in: clones then differ unless they write the same cell.
 */
static bool
choose_salt_and_nonce(struct idem_cipher *cipher, const struct idem_id *id, struct gcm *gcm)
{
	if (cipher->writer.key != NULL && cipher->salt_uses < SALT_USES) {
		memcpy(gcm->salt, cipher->writer.salt, SALT_LEN);
	} else {
		cipher->writer.key = NULL; /* even if this payload fails */
		cipher->salt_uses = 0;
		if (idem_random(NULL, gcm->salt, SALT_LEN) != IDEM_OK)
			return false;
	}
	cipher->salt_uses++;
	if (idem_random(NULL, gcm->nonce, sizeof gcm->nonce) != IDEM_OK)
		return false;
	/* The two halves are the digests of the scope and of the key. */
	for (size_t i = 0; i < sizeof gcm->nonce; i++)
		gcm->nonce[i] ^= id->b[i] ^ id->b[IDEM_ID_LEN / 2 + i];
	return true;
}

/* An envelope with what stays readable of a payload, which may be any bytes. */
static struct idem_response
envelope_for(struct idem_bytes payload, bool encrypt_label)
{
	struct idem_response response, envelope = {.status = NO_RESPONSE};

	if (idem_response_decode(payload, &response) == IDEM_OK)
		envelope.status = response.status;
	if (idem_label_decode(payload, &envelope.label) == IDEM_OK)
		envelope.label = idem_label_without_value(envelope.label);
	if (envelope.label.len > 0 && encrypt_label)
		envelope.label = LITERAL(IDEM_LABEL_ENCRYPTED);
	return envelope;
}

static int
encode(struct idem_response envelope, const struct keyring_key *key, const struct gcm *gcm,
       struct idem_bytes ciphertext, void **ret_payload, size_t *ret_len)
{
	const struct idem_field field = {LITERAL(KEY_FIELD), {key->name, IDEM_KEY_NAME_LEN}};
	struct idem_field trailers[1 + PIECES_MAX];
	void *payload;
	size_t len;

	envelope.fields = &field;
	envelope.field_count = 1;
	envelope.trailers = trailers;
	trailers[envelope.trailer_count++] = (struct idem_field){LITERAL("gcm"), {gcm, sizeof *gcm}};
	for (size_t at = 0; at < ciphertext.len; at += len) {
		len = ciphertext.len - at < PIECE_MAX ? ciphertext.len - at : PIECE_MAX;
		trailers[envelope.trailer_count++] =
			(struct idem_field){LITERAL("enc"), {(const uint8_t *)ciphertext.data + at, len}};
	}
	len = idem_response_head_len(&envelope);
	if (len == 0)
		return IDEM_E_FULL;
	payload = malloc(len);
	if (payload == NULL)
		return IDEM_E_NOMEM;
	idem_response_encode_head(&envelope, payload);
	*ret_payload = payload;
	*ret_len = len;
	return IDEM_OK;
}

int
idem_cipher_encrypt(struct idem_cipher *cipher, const struct idem_id *id, const struct idem_cell *cell,
                    void **ret_payload, size_t *ret_len)
{
	const struct keyring_key *key = &cipher->keyring.keys[0];
	struct aes *aes = &cipher->writer;
	struct idem_response envelope;
	struct gcm gcm;
	uint8_t *ciphertext;
	int rc = IDEM_E_NOMEM;

	if (cell->payload.len > IDEM_PAYLOAD_MAX)
		return IDEM_E_FULL;
	if (!choose_salt_and_nonce(cipher, id, &gcm))
		return IDEM_E_RANDOM;
	envelope = envelope_for(cell->payload, !cipher->keyring.plain_labels);
	ciphertext = malloc(cell->payload.len + 1); /* it may be empty */
	if (ciphertext != NULL && start(cipher->hmac, aes, key, &gcm) &&
	    associate(aes, id, cell, &envelope) && update(aes, cell->payload, ciphertext) && finish(aes) &&
	    EVP_CIPHER_CTX_ctrl(aes->context, EVP_CTRL_AEAD_GET_TAG, sizeof gcm.tag, gcm.tag) == 1)
		rc = encode(envelope, key, &gcm, (struct idem_bytes){ciphertext, cell->payload.len},
		            ret_payload, ret_len);
	free(ciphertext);
	return rc;
}

/* ---- decrypting ---- */

/* Names go into logs, so they must be what they should be. */
static bool
is_key_name(struct idem_bytes value)
{
	const char *p = value.data;

	for (size_t i = 0; i < value.len; i++)
		if ((p[i] < '0' || p[i] > '9') && (p[i] < 'a' || p[i] > 'f'))
			return false;
	return value.len == IDEM_KEY_NAME_LEN;
}

/* The name of its key; NULL: the payload is no envelope. */
static const char *
decode(struct idem_bytes payload, struct idem_response *envelope)
{
	struct idem_field field;

	if (idem_response_decode(payload, envelope) != IDEM_OK || envelope->body.len > 0 ||
	    envelope->field_count != 1 || !idem_response_next(&envelope->field_run, &field) ||
	    field.name.len != strlen(KEY_FIELD) || memcmp(field.name.data, KEY_FIELD, field.name.len) != 0 ||
	    !is_key_name(field.value))
		return NULL;
	return field.value.data;
}

const char *
idem_payload_key_name(struct idem_bytes payload)
{
	struct idem_response envelope;

	return decode(payload, &envelope);
}

bool
idem_payload_hides_label(struct idem_bytes payload)
{
	/* The label is followed by the lengths of the first field's name and value, and by that name. */
	static const char rest[] = "\x12\x10\0\0" KEY_FIELD;
	struct idem_bytes label;
	const char *after;

	_Static_assert(sizeof KEY_FIELD - 1 == 0x12 && IDEM_KEY_NAME_LEN == 0x10, "rest has these lengths");
	if (idem_label_decode(payload, &label) != IDEM_OK || label.len != strlen(IDEM_LABEL_ENCRYPTED) ||
	    memcmp(label.data, IDEM_LABEL_ENCRYPTED, label.len) != 0)
		return false;
	after = (const char *)label.data + label.len;
	return (size_t)((const char *)payload.data + payload.len - after) >= sizeof rest - 1 &&
	       memcmp(after, rest, sizeof rest - 1) == 0;
}

/* out has room for the whole envelope.  After an error its contents are not authentic. */
static int
decrypt_trailers(struct idem_cipher *cipher, const struct keyring_key *key, const struct idem_id *id,
                 const struct idem_cell *cell, const struct idem_response *envelope, uint8_t *out,
                 size_t *ret_len)
{
	struct aes *aes = &cipher->reader;
	struct idem_bytes run = envelope->trailer_run;
	struct idem_field field;
	struct gcm gcm;
	size_t len = 0;

	if (!idem_response_next(&run, &field) || field.value.len != sizeof gcm)
		return IDEM_E_CORRUPT;
	memcpy(&gcm, field.value.data, sizeof gcm);
	if (!start(cipher->hmac, aes, key, &gcm) || !associate(aes, id, cell, envelope) ||
	    EVP_CIPHER_CTX_ctrl(aes->context, EVP_CTRL_AEAD_SET_TAG, sizeof gcm.tag, gcm.tag) != 1)
		return IDEM_E_NOMEM;
	for (; idem_response_next(&run, &field); len += field.value.len)
		if (!update(aes, field.value, out + len))
			return IDEM_E_NOMEM;
	if (!finish(aes))
		return IDEM_E_CORRUPT;
	*ret_len = len;
	return IDEM_OK;
}

int
idem_cipher_decrypt(struct idem_cipher *cipher, const struct idem_id *id, const struct idem_cell *cell,
                    void **ret_payload, size_t *ret_len)
{
	struct idem_response envelope;
	const char *name = decode(cell->payload, &envelope);
	const struct keyring_key *key;
	uint8_t *payload;
	int rc;

	if (name == NULL)
		return IDEM_E_INVALID;
	key = idem_keyring_find(&cipher->keyring, name);
	if (key == NULL)
		return IDEM_E_ENCRYPTED;
	payload = malloc(cell->payload.len);
	if (payload == NULL)
		return IDEM_E_NOMEM;
	rc = decrypt_trailers(cipher, key, id, cell, &envelope, payload, ret_len);
	if (rc == IDEM_OK)
		*ret_payload = payload;
	else
		free(payload);
	return rc;
}

/* ---- the label of a truncated envelope ---- */

/*
 * Finds the key, the salt, the nonce and the start of the ciphertext in an envelope that hides its label.
 * Returns NULL if they are not there, or if the keyring lacks the key.
 */
static const struct keyring_key *
decode_start(const struct idem_keyring *keyring, struct idem_bytes payload, struct gcm *ret_gcm,
             struct idem_bytes *ret_ciphertext)
{
	/* The lengths of the field's name and value, and the name "enc". */
	const size_t piece_head_len = 4 + strlen("enc");
	struct idem_field name, gcm;
	struct idem_bytes label, run = payload;

	if (!idem_payload_hides_label(payload) || idem_label_decode(payload, &label) != IDEM_OK)
		return NULL;
	(void)idem_bytes_take(&run,
	                      (size_t)((const char *)label.data - (const char *)payload.data) + label.len);
	if (!idem_response_next(&run, &name) || !is_key_name(name.value) || !idem_response_next(&run, &gcm) ||
	    gcm.value.len != sizeof *ret_gcm || run.len <= piece_head_len)
		return NULL;
	(void)idem_bytes_take(&run, piece_head_len);
	memcpy(ret_gcm, gcm.value.data, sizeof *ret_gcm);
	*ret_ciphertext = run;
	return idem_keyring_find(keyring, name.value.data);
}

/*
 * GCM encrypts and decrypts with the same key stream, so encrypting the ciphertext gives the plain text.
 * Decrypting would not work as WebAssembly, where the host refuses a text whose tag is wrong.  The tag of
 * this encryption repeats a nonce, so it must never leave the context.
 */
size_t
idem_cipher_peek_label(struct idem_cipher *cipher, struct idem_bytes payload, uint8_t out[IDEM_SCAN_PAYLOAD])
{
	struct aes *aes = &cipher->peeker;
	struct idem_bytes ciphertext, label;
	const struct keyring_key *key;
	struct gcm gcm;

	if (payload.len > IDEM_SCAN_PAYLOAD)
		payload.len = IDEM_SCAN_PAYLOAD;
	key = decode_start(&cipher->keyring, payload, &gcm, &ciphertext);
	if (key == NULL || !start(cipher->hmac, aes, key, &gcm) || !update(aes, ciphertext, out) ||
	    !finish(aes) || idem_label_decode((struct idem_bytes){out, ciphertext.len}, &label) != IDEM_OK ||
	    label.len == 0)
		return 0;
	return (size_t)((const uint8_t *)label.data - out) + label.len;
}
