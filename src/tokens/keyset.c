/* Reads a set of keys, in whichever of its forms the text is. */
#include "keyset.h"

#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include "../base/bytes.h"
#include "../base/grow.h"
#include "jwk.h"

/* Limits memory use: each element of "keys" takes a struct, even in {"keys": [1,1,1,...]}. */
#define MAX_KEYS 4096

/* The minimum is in bytes, so that a 2047-bit modulus passes too.  Some key generators produce one. */
#define MIN_RSA_BYTES (2048 / 8)

static int
refuse(char *why, const char *reason)
{
	(void)snprintf(why, IDEM_KEYSET_MESSAGE_LEN, "%s", reason);
	return IDEM_E_INVALID;
}

static int
add_key(struct idem_keyset *set, char *why, struct idem_keyset_key **ret_key)
{
	struct idem_keyset_key *keys;

	if (set->count == MAX_KEYS)
		return refuse(why, "it has more than 4096 keys");
	keys = idem_grow(set->keys, &set->capacity, set->count + 1, sizeof *keys);
	if (keys == NULL)
		return IDEM_E_NOMEM;
	set->keys = keys;
	set->keys[set->count] = (struct idem_keyset_key){.algorithms = ~0U};
	*ret_key = &set->keys[set->count++];
	return IDEM_OK;
}

static int
add_jwk(struct idem_keyset *set, const struct idem_json *json, struct idem_json_value *value, char *why)
{
	struct idem_jose_object jwk = {.json = json, .value = value};
	struct idem_keyset_key *key;
	int rc = add_key(set, why, &key);

	return rc == IDEM_OK ? idem_jwk_read(&jwk, key) : rc;
}

static int
add_jwks(struct idem_keyset *set, const struct idem_json *json, char *why)
{
	struct idem_jose_object root = {.json = json, .value = json->values};
	struct idem_json_value *keys = idem_jose_member(&root, "keys");
	int rc = IDEM_OK;

	if (root.ambiguous)
		return refuse(why, "it has \"keys\" twice");
	if (keys == NULL && idem_jose_member(&root, "kty") != NULL)
		return add_jwk(set, json, root.value, why);
	if (keys == NULL && idem_jose_member(&root, "jwks_uri") != NULL)
		return refuse(why, "it is the issuer's metadata, the keys are at its \"jwks_uri\"");
	if (keys == NULL || keys->type != IDEM_JSON_ARRAY)
		return refuse(why, "it must be a JWK set ({\"keys\": [...]}), one JWK, or PEM");
	for (struct idem_json_value *each = keys + 1; rc == IDEM_OK && each < idem_json_after(keys);
	     each = idem_json_after(each))
		rc = add_jwk(set, json, each, why);
	return rc;
}

/*
 * Uses jansson only to find the line of the syntax error. jansson cannot parse the key set itself, because it
 * rejects some valid JSON.
 */
static int
refuse_syntax(struct idem_bytes text, char *why)
{
	json_error_t error = {.line = 1};

	json_decref(json_loadb(text.data, text.len, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error));
	(void)snprintf(why, IDEM_KEYSET_MESSAGE_LEN,
	               "line %d is not JSON in UTF-8, it must be a JWK set, one JWK, or PEM", error.line);
	return IDEM_E_INVALID;
}

/*
 * Takes only the public key from a certificate, and checks nothing else.  Issuers use certificates only to
 * carry keys, and let them expire.
 */
static void
read_der(const char *label, const uint8_t *der, long len, struct idem_keyset_key *key)
{
	if (strcmp(label, PEM_STRING_PUBLIC) == 0) {
		key->material = d2i_PUBKEY(NULL, &der, len);
	} else if (strcmp(label, PEM_STRING_RSA_PUBLIC) == 0) {
		key->material = d2i_PublicKey(EVP_PKEY_RSA, NULL, &der, len);
	} else if (strcmp(label, PEM_STRING_X509) == 0) {
		X509 *certificate = d2i_X509(NULL, &der, len);

		key->material = certificate != NULL ? X509_get_pubkey(certificate) : NULL;
		X509_free(certificate);
	} else {
		key->skipped = strstr(label, "PRIVATE") != NULL ? "is a private key, give the public one"
		                                                : "is neither a public key nor a certificate";
	}
}

static int
add_pem(struct idem_keyset *set, struct idem_bytes text, char *why)
{
	BIO *input = BIO_new_mem_buf(text.data, (int)text.len);
	int rc = input != NULL ? IDEM_OK : IDEM_E_NOMEM;

	while (rc == IDEM_OK && !BIO_eof(input)) {
		char *label = NULL, *headers = NULL;
		struct idem_keyset_key *key;
		uint8_t *der = NULL;
		long len = 0;
		bool is_read = PEM_read_bio(input, &label, &headers, &der, &len) == 1;

		if (!is_read && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE)
			break;
		rc = add_key(set, why, &key);
		if (rc == IDEM_OK && is_read)
			read_der(label, der, len, key);
		if (rc == IDEM_OK && key->material == NULL && key->skipped == NULL)
			key->skipped = "is malformed PEM";
		OPENSSL_free(label);
		OPENSSL_free(headers);
		OPENSSL_clear_free(der, (size_t)len);
	}
	BIO_free(input);
	return rc;
}

static int
add_keys(struct idem_keyset *set, struct idem_bytes text, char *why)
{
	size_t blanks = strspn(set->text, " \t\r\n");
	bool has_pem = set->text[blanks] != '{' && strstr(set->text, "-----BEGIN ") != NULL;
	struct idem_json json;
	int rc;

	if (blanks == text.len)
		return refuse(why, "it is empty");
	if (has_pem) {
		rc = add_pem(set, text, why);
		if (rc == IDEM_OK && set->count == 0)
			return refuse(why,
			              "its \"-----BEGIN ...-----\" must be a line of its own, not indented");
		return rc;
	}
	rc = idem_json_read(set->text, text.len, &json);
	if (rc != IDEM_OK)
		return rc == IDEM_E_INVALID ? refuse_syntax(text, why) : rc;
	rc = add_jwks(set, &json, why);
	free(json.values);
	return rc;
}

/*
 * Refuses the exponent 1, with which anybody could forge a signature.  OpenSSL's own key check is not used,
 * because its primality test takes milliseconds.
 */
static const char *
check_rsa(const EVP_PKEY *material)
{
	BIGNUM *exponent = NULL;
	bool is_sound = EVP_PKEY_get_bn_param(material, OSSL_PKEY_PARAM_RSA_E, &exponent) &&
	                BN_is_odd(exponent) && !BN_is_one(exponent);

	BN_free(exponent);
	if (EVP_PKEY_get_size(material) < MIN_RSA_BYTES)
		return "is too short, RSA needs 2048 bits";
	if (EVP_PKEY_get_bits(material) > OPENSSL_RSA_MAX_MODULUS_BITS)
		return "is too long, RSA has at most 16384 bits";
	return is_sound ? NULL : "has an invalid RSA exponent";
}

/* With a point of small order, such as a key of zeros, anybody could sign.  OpenSSL does not check that. */
static const char *
check_edwards(const EVP_PKEY *material)
{
	static const char prime_25519[] = "7fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffed";
	static const char prime_448[] = "fffffffffffffffffffffffffffffffffffffffffffffffffffffffe"
					"ffffffffffffffffffffffffffffffffffffffffffffffffffffffff";
	/*
	 * A point of small order has a y coordinate that is one of these values, or its negative.  The last
	 * value is for order 8, which only Ed25519 has.
	 */
	static const char *const weak[] = {"0", "1",
	                                   "5fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826"};
	BIGNUM *y = NULL, *prime = NULL, *other = NULL;
	uint8_t point[57];
	size_t len = sizeof point;
	bool is_sound = EVP_PKEY_get_raw_public_key(material, point, &len) == 1 && len > 0;

	if (is_sound) {
		point[len - 1] &= 0x7f; /* the sign of x */
		y = BN_lebin2bn(point, (int)len, NULL);
		is_sound = y != NULL && BN_hex2bn(&prime, len == 32 ? prime_25519 : prime_448) &&
		           BN_cmp(y, prime) < 0;
	}
	for (size_t i = 0; is_sound && i < sizeof weak / sizeof *weak; i++)
		is_sound = BN_hex2bn(&other, weak[i]) && BN_cmp(y, other) != 0 &&
		           BN_sub(other, prime, other) && BN_cmp(y, other) != 0;
	BN_free(y);
	BN_free(prime);
	BN_free(other);
	return is_sound ? NULL : "is a weak or invalid point of its curve";
}

/* The reason to skip a key that was read, or NULL. */
static const char *
check_key(struct idem_keyset_key *key)
{
	idem_algorithms possible = idem_algorithms_for(key->material, &key->type);

	if (possible == 0)
		return "is not RSA, P-256, P-384, P-521, Ed25519 or Ed448";
	if ((key->algorithms & possible) == 0)
		return "has an \"alg\" that does not fit its type or curve";
	if (strncmp(key->type, "Ed", 2) == 0) {
		key->algorithms = possible; /* "EdDSA" and "Ed25519" name one algorithm (RFC 9864) */
		return check_edwards(key->material);
	}
	key->algorithms &= possible;
	key->is_secret = EVP_PKEY_is_a(key->material, "HMAC");
	return strncmp(key->type, "RSA", 3) == 0 ? check_rsa(key->material) : NULL;
}

static int
check_keys(struct idem_keyset *set, char *why)
{
	for (size_t i = 0; i < set->count; i++) {
		struct idem_keyset_key *key = &set->keys[i];

		if (key->skipped == NULL)
			key->skipped = check_key(key);
		set->usable += key->skipped == NULL;
	}
	if (set->usable > 0)
		return IDEM_OK;
	(void)refuse(why, "it has no key that can verify tokens");
	for (size_t i = 0; i < set->count; i++) {
		char text[IDEM_KEYSET_MESSAGE_LEN];
		size_t len = strlen(why);

		idem_keyset_describe(set, i, text);
		if (len + strlen(text) + sizeof "; " > IDEM_KEYSET_MESSAGE_LEN)
			break;
		why[len] = i == 0 ? ':' : ';';
		why[len + 1] = ' ';
		memcpy(why + len + 2, text, strlen(text) + 1);
	}
	return IDEM_E_INVALID;
}

int
idem_keyset_parse(struct idem_bytes text, char why[IDEM_KEYSET_MESSAGE_LEN], struct idem_keyset **ret_set)
{
	struct idem_keyset *set;
	int rc = IDEM_E_NOMEM;

	if (text.len > IDEM_KEYSET_MAX_BYTES)
		return refuse(why, "it must have at most 256 kB");
	(void)idem_bytes_take(&text, idem_byte_order_mark_len(text.data, text.len));
	set = calloc(1, sizeof *set);
	if (set != NULL && (set->text = calloc(1, text.len + 1)) != NULL) {
		set->text_len = text.len;
		if (text.len > 0)
			memcpy(set->text, text.data, text.len);
		(void)ERR_set_mark();
		rc = add_keys(set, text, why);
		if (rc == IDEM_OK)
			rc = check_keys(set, why);
		(void)ERR_pop_to_mark();
	}
	if (rc == IDEM_E_NOMEM)
		(void)refuse(why, "out of memory");
	if (rc == IDEM_OK)
		*ret_set = set;
	else
		idem_keyset_free(set);
	return rc;
}

void
idem_keyset_clear(struct idem_keyset *set)
{
	for (size_t i = 0; i < set->count; i++)
		EVP_PKEY_free(set->keys[i].material);
	set->count = set->usable = 0;
}

void
idem_keyset_free(struct idem_keyset *set)
{
	if (set == NULL)
		return;
	idem_keyset_clear(set);
	if (set->text != NULL)
		OPENSSL_cleanse(set->text, set->text_len);
	free(set->text);
	free(set->keys);
	free(set);
}

void
idem_keyset_describe(const struct idem_keyset *set, size_t index, char text[IDEM_KEYSET_MESSAGE_LEN])
{
	const struct idem_keyset_key *key = &set->keys[index];
	bool has_id = key->id.data != NULL;
	char id[IDEM_JOSE_SHOWN_LEN];

	idem_jose_show(key->id, id);
	(void)snprintf(text, IDEM_KEYSET_MESSAGE_LEN, "key %zu%s%s%s%s %s", index + 1, has_id ? " (\"" : "",
	               id, has_id ? "\")" : "", key->skipped != NULL ? "" : ":",
	               key->skipped != NULL ? key->skipped : key->type);
}
