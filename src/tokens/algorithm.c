/* The signature algorithms of tokens. */
#include "algorithm.h"

#include <openssl/ec.h>
#include <openssl/rsa.h>

#include "../formats/jose.h"

enum scheme { PKCS1, PSS, ECDSA, EDDSA, MAC };

static const struct algorithm {
	const char *name, *digest;
	enum scheme scheme;
} algorithms[] = {
	{"RS256", "SHA256", PKCS1}, {"RS384", "SHA384", PKCS1}, {"RS512", "SHA512", PKCS1},
	{"PS256", "SHA256", PSS},   {"PS384", "SHA384", PSS},   {"PS512", "SHA512", PSS},
	{"ES256", "SHA256", ECDSA}, {"ES384", "SHA384", ECDSA}, {"ES512", "SHA512", ECDSA},
	{"HS256", "SHA256", MAC},   {"HS384", "SHA384", MAC},   {"HS512", "SHA512", MAC},
	{"EdDSA", NULL, EDDSA},     {"Ed25519", NULL, EDDSA},   {"Ed448", NULL, EDDSA},
};

/* The key's type limits the algorithms, so a token cannot make a public key serve as an HMAC secret. */
static const struct key_type {
	const char *name, *openssl_type, *openssl_group;
	const char *algorithms[7];
} key_types[] = {
	{"RSA", "RSA", "", {"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}},
	{"RSA-PSS", "RSA-PSS", "", {"PS256", "PS384", "PS512"}},
	{"EC P-256", "EC", "prime256v1", {"ES256"}},
	{"EC P-384", "EC", "secp384r1", {"ES384"}},
	{"EC P-521", "EC", "secp521r1", {"ES512"}},
	{"Ed25519", "ED25519", "", {"EdDSA", "Ed25519"}},
	{"Ed448", "ED448", "", {"EdDSA", "Ed448"}},
	{"secret", "HMAC", "", {"HS256", "HS384", "HS512"}},
};

idem_algorithms
idem_algorithm_named(struct idem_bytes name)
{
	for (size_t i = 0; i < sizeof algorithms / sizeof *algorithms; i++)
		if (idem_jose_is(name, algorithms[i].name))
			return 1U << i;
	return 0;
}

idem_algorithms
idem_algorithms_for(const EVP_PKEY *key, const char **ret_type)
{
	char group[32] = "";
	idem_algorithms set = 0;

	if (EVP_PKEY_is_a(key, "EC") && !EVP_PKEY_get_group_name(key, group, sizeof group, NULL))
		return 0;
	for (size_t i = 0; i < sizeof key_types / sizeof *key_types; i++) {
		const struct key_type *type = &key_types[i];

		if (!EVP_PKEY_is_a(key, type->openssl_type) || strcmp(group, type->openssl_group) != 0)
			continue;
		for (const char *const *name = type->algorithms; *name != NULL; name++)
			set |= idem_algorithm_named((struct idem_bytes){*name, strlen(*name)});
		*ret_type = type->name;
		break;
	}
	return set;
}

static int
verify_mac(const struct algorithm *algorithm, EVP_MD_CTX *context, EVP_PKEY *key, struct idem_bytes message,
           struct idem_bytes signature)
{
	uint8_t mac[EVP_MAX_MD_SIZE];
	size_t len = sizeof mac;

	if (EVP_DigestSignInit_ex(context, NULL, algorithm->digest, NULL, NULL, key, NULL) != 1 ||
	    EVP_DigestSign(context, mac, &len, message.data, message.len) != 1)
		return IDEM_E_NOMEM;
	return signature.len == len && CRYPTO_memcmp(mac, signature.data, len) == 0 ? IDEM_OK
	                                                                            : IDEM_E_INVALID;
}

static int
verify_public(const struct algorithm *algorithm, EVP_MD_CTX *context, EVP_PKEY *key,
              struct idem_bytes message, struct idem_bytes signature)
{
	EVP_PKEY_CTX *options;

	if (EVP_DigestVerifyInit_ex(context, &options, algorithm->digest, NULL, NULL, key, NULL) != 1)
		return IDEM_E_INVALID;
	if (algorithm->scheme == PSS &&
	    (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) <= 0 ||
	     EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) <= 0))
		return IDEM_E_INVALID;
	if (EVP_DigestVerify(context, signature.data, signature.len, message.data, message.len) != 1)
		return IDEM_E_INVALID;
	return IDEM_OK;
}

/* A token has R and S side by side (RFC 7518, section 3.4), and OpenSSL wants them in DER. */
static int
verify_ecdsa(const struct algorithm *algorithm, EVP_MD_CTX *context, EVP_PKEY *key, struct idem_bytes message,
             struct idem_bytes signature)
{
	int half = (EVP_PKEY_get_bits(key) + 7) / 8, len = 0, rc = IDEM_E_NOMEM;
	uint8_t *der = NULL;
	ECDSA_SIG *pair;
	BIGNUM *r, *s;

	if (signature.len != 2 * (size_t)half)
		return IDEM_E_INVALID;
	pair = ECDSA_SIG_new();
	r = BN_bin2bn(signature.data, half, NULL);
	s = BN_bin2bn((const uint8_t *)signature.data + half, half, NULL);
	if (pair != NULL && ECDSA_SIG_set0(pair, r, s)) {
		len = i2d_ECDSA_SIG(pair, &der);
	} else {
		BN_free(r);
		BN_free(s);
	}
	if (len > 0)
		rc = verify_public(algorithm, context, key, message, (struct idem_bytes){der, (size_t)len});
	OPENSSL_free(der);
	ECDSA_SIG_free(pair);
	return rc;
}

int
idem_algorithm_verify(idem_algorithms algorithm, EVP_PKEY *key, struct idem_bytes message,
                      struct idem_bytes signature)
{
	const struct algorithm *row = &algorithms[__builtin_ctz(algorithm)];
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	int rc;

	if (context == NULL)
		return IDEM_E_NOMEM;
	if (row->scheme == MAC)
		rc = verify_mac(row, context, key, message, signature);
	else if (row->scheme == ECDSA)
		rc = verify_ecdsa(row, context, key, message, signature);
	else
		rc = verify_public(row, context, key, message, signature);
	EVP_MD_CTX_free(context);
	return rc;
}
