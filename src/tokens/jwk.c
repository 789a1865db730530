/* Turns a JSON Web Key into a key of OpenSSL.  Members that do not matter for that are not looked at. */
#include "jwk.h"

#include <stdlib.h>

#include <openssl/core_names.h>
#include <openssl/param_build.h>

#define MIN_SECRET_BYTES 32

struct reader {
	struct idem_jose_object *jwk;
	uint8_t *next; /* where the next member is decoded to */
	EVP_PKEY *material;
};

static struct idem_bytes
text_of(struct idem_jose_object *jwk, const char *name)
{
	return idem_jose_text(jwk->json, idem_jose_member(jwk, name));
}

/*
 * Decodes a member into the buffer, right after the previous result.  The result is empty if the member is
 * absent or not base64url.
 */
static struct idem_bytes
decode(struct reader *reader, const char *name)
{
	struct idem_bytes bytes = {reader->next, 0};

	if (idem_jose_decode(text_of(reader->jwk, name), reader->next, &bytes.len))
		reader->next += bytes.len;
	return bytes;
}

static EVP_PKEY *
public_key(const char *type, OSSL_PARAM *params)
{
	EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
	EVP_PKEY *key = NULL;

	if (context != NULL && EVP_PKEY_fromdata_init(context) == 1)
		(void)EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params);
	EVP_PKEY_CTX_free(context);
	return key;
}

/*
 * Each of these readers returns an error message.  The message applies only if reader->material is still NULL
 * afterwards.
 */

static const char *
read_rsa(struct reader *reader)
{
	struct idem_bytes n = decode(reader, "n"), e = decode(reader, "e");
	BIGNUM *modulus = BN_bin2bn(n.data, (int)n.len, NULL),
	       *exponent = BN_bin2bn(e.data, (int)e.len, NULL);
	OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
	OSSL_PARAM *params = NULL;

	if (n.len > 0 && e.len > 0 && modulus != NULL && exponent != NULL && builder != NULL &&
	    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) &&
	    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent))
		params = OSSL_PARAM_BLD_to_param(builder);
	if (params != NULL)
		reader->material = public_key("RSA", params);
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(builder);
	BN_free(modulus);
	BN_free(exponent);
	return "needs \"n\" and \"e\" in base64url";
}

static const char *
read_ec(struct reader *reader)
{
	static const struct {
		char name[8];
		size_t bytes;
	} curves[] = {{"P-256", 32}, {"P-384", 48}, {"P-521", 66}};
	uint8_t *point = reader->next++;
	struct idem_bytes x = decode(reader, "x"), y = decode(reader, "y");

	*point = 4; /* uncompressed: x and y follow */
	for (size_t i = 0; i < sizeof curves / sizeof *curves; i++) {
		OSSL_PARAM params[] = {
			OSSL_PARAM_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, (char *)curves[i].name, 5),
			OSSL_PARAM_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, 1 + x.len + y.len),
			OSSL_PARAM_END,
		};

		if (!idem_jose_is(text_of(reader->jwk, "crv"), curves[i].name))
			continue;
		if (x.len != curves[i].bytes || y.len != curves[i].bytes)
			return "needs \"x\" and \"y\" in base64url, each of the full length for its curve";
		reader->material = public_key("EC", params);
		return "is not a point of its curve";
	}
	return "has a \"crv\" other than P-256, P-384 and P-521";
}

static const char *
read_edwards(struct reader *reader)
{
	struct idem_bytes curve = text_of(reader->jwk, "crv"), x = decode(reader, "x");
	bool is_25519 = idem_jose_is(curve, "Ed25519");

	if (!is_25519 && !idem_jose_is(curve, "Ed448"))
		return "has a \"crv\" other than Ed25519 and Ed448";
	reader->material =
		EVP_PKEY_new_raw_public_key_ex(NULL, is_25519 ? "ED25519" : "ED448", NULL, x.data, x.len);
	return "needs \"x\" in base64url, of the full length for its curve";
}

static const char *
read_secret(struct reader *reader)
{
	struct idem_bytes k = decode(reader, "k");

	if (k.len >= MIN_SECRET_BYTES)
		reader->material = EVP_PKEY_new_raw_private_key_ex(NULL, "HMAC", NULL, k.data, k.len);
	return k.len == 0 ? "needs \"k\" in base64url" : "is too short, a secret needs 32 bytes";
}

static const char *
read_material(struct reader *reader)
{
	struct idem_bytes type = text_of(reader->jwk, "kty");

	if (text_of(reader->jwk, "d").len > 0)
		return "is a private key, give the public one";
	if (idem_jose_is(type, "RSA"))
		return read_rsa(reader);
	if (idem_jose_is(type, "EC"))
		return read_ec(reader);
	if (idem_jose_is(type, "OKP"))
		return read_edwards(reader);
	if (idem_jose_is(type, "oct"))
		return read_secret(reader);
	return type.len == 0 ? "has no \"kty\"" : "has a \"kty\" other than RSA, EC, OKP and oct";
}

/* An empty "key_ops" allows verifying, because serializers write [] for a member that was never set. */
static bool
may_verify(struct idem_jose_object *jwk)
{
	struct idem_json_value *ops = idem_jose_member(jwk, "key_ops");

	if (ops == NULL || ops->type != IDEM_JSON_ARRAY)
		return ops == NULL;
	for (struct idem_json_value *op = ops + 1; op < idem_json_after(ops); op = idem_json_after(op))
		if (idem_jose_is(idem_jose_text(jwk->json, op), "verify"))
			return true;
	return ops->len == 0;
}

/*
 * Like text_of(), but returns "" for a member that is not a string.  An empty array counts as absent, because
 * serializers write [] for an unset member.
 */
static struct idem_bytes
restriction(struct idem_jose_object *jwk, const char *name)
{
	const struct idem_json_value *value = idem_jose_member(jwk, name);

	if (value == NULL || (value->type == IDEM_JSON_ARRAY && value->len == 0))
		return (struct idem_bytes){NULL, 0};
	return value->type == IDEM_JSON_STRING ? idem_json_text(jwk->json, value)
	                                       : (struct idem_bytes){"", 0};
}

/* The reason why the key is not meant to verify tokens, or NULL. */
static const char *
read_purpose(struct idem_jose_object *jwk, struct idem_keyset_key *key)
{
	struct idem_bytes use = restriction(jwk, "use"), alg = restriction(jwk, "alg");

	key->for_encryption = idem_jose_is(use, "enc");
	if (key->for_encryption)
		return "is for encryption";
	if (use.data != NULL && !idem_jose_is(use, "sig"))
		return use.len == 0 ? "has an empty \"use\", write \"sig\" or leave it out"
		                    : "has an unknown \"use\", write \"sig\" or leave it out";
	if (!may_verify(jwk))
		return "has \"key_ops\" without \"verify\"";
	if (alg.data != NULL)
		key->algorithms = idem_algorithm_named(alg);
	return key->algorithms == 0 ? "has an \"alg\" other than RS, PS, ES or HS 256 to 512, and EdDSA"
	                            : NULL;
}

int
idem_jwk_read(struct idem_jose_object *jwk, struct idem_keyset_key *key)
{
	struct reader reader = {.jwk = jwk};
	size_t size = 1;
	uint8_t *buffer;

	key->id = text_of(jwk, "kid");
	key->skipped = read_purpose(jwk, key);
	if (key->skipped != NULL)
		return IDEM_OK;
	for (const struct idem_json_value *each = jwk->value; each < idem_json_after(jwk->value); each++)
		size += idem_jose_text(jwk->json, each).len;
	reader.next = buffer = malloc(size);
	if (buffer == NULL)
		return IDEM_E_NOMEM;
	key->skipped = read_material(&reader);
	key->material = reader.material;
	if (jwk->ambiguous)
		key->skipped = "has a duplicate member";
	else if (key->material != NULL)
		key->skipped = NULL;
	OPENSSL_cleanse(buffer, size);
	free(buffer);
	return IDEM_OK;
}
