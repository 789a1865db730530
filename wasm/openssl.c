/* OpenSSL's digests, random bytes and AES-GCM, which the host computes. */
#include <ctype.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "../src/base/hex.h"
#include "../src/host/wire.h"
#include "engine.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

#define HMAC_KEY_LEN 32
#define SHA1_LEN 20

/* Collects the input of HMAC or AES-GCM, so that the host can process it in one call. */
struct context {
	struct gcm_secrets secrets; /* HMAC uses only secrets.key */
	struct idem_writer text;    /* HMAC's input, or AES-GCM's associated data */
	bool encrypts;
	unsigned char *data;
	size_t data_len;
};

static void
digest(enum digest_kind kind, const void *context, const void *data, size_t len, void *out)
{
	if (host_digest(kind, context, data, len, out) != 1)
		abort();
}

/* ---- digests ---- */

unsigned char *
SHA256(const void *data, size_t len, unsigned char *out)
{
	digest(DIGEST_SHA256, NULL, data, len, out);
	return out;
}

int
SHA256_Init(SHA256_CTX *context)
{
	context->is_long = false;
	context->len = 0;
	return 1;
}

int
SHA256_Update(SHA256_CTX *context, const void *data, size_t len)
{
	if (!context->is_long && len > sizeof context->bytes - context->len) {
		context->is_long = true;
		digest(DIGEST_BEGIN, context, context->bytes, context->len, NULL);
	}
	if (context->is_long) {
		digest(DIGEST_ADD, context, data, len, NULL);
	} else {
		memcpy(context->bytes + context->len, data, len);
		context->len += len;
	}
	return 1;
}

int
SHA256_Final(unsigned char *out, SHA256_CTX *context)
{
	if (context->is_long)
		digest(DIGEST_END, context, NULL, 0, out);
	else
		digest(DIGEST_SHA256, NULL, context->bytes, context->len, out);
	return 1;
}

int
EVP_Digest(const void *data, size_t len, unsigned char *out, unsigned *ret_len, const char *algorithm,
           void *engine)
{
	if (strcmp(algorithm, EVP_sha1()) != 0)
		return 0;
	digest(DIGEST_SHA1, NULL, data, len, out);
	*ret_len = SHA1_LEN;
	return 1;
}

/*
 * Fetches random bytes from the host in bulk.  Each request needs only a few, and a call to the host costs
 * more than generating many bytes.
 */
int
RAND_bytes(void *buf, int count)
{
	static unsigned char pool[4096];
	static size_t left;
	size_t len = (size_t)count;

	if (len > sizeof pool) {
		digest(DIGEST_RANDOM, NULL, NULL, len, buf);
		return 1;
	}
	if (len > left) {
		digest(DIGEST_RANDOM, NULL, NULL, sizeof pool, pool);
		left = sizeof pool;
	}
	left -= len;
	memcpy(buf, pool + left, len);
	return 1;
}

/* ---- contexts ---- */

struct context *
context_new(void)
{
	return calloc(1, sizeof(struct context));
}

void
context_free(struct context *context)
{
	if (context != NULL)
		free(context->text.bytes);
	OPENSSL_clear_free(context, sizeof *context);
}

static void
clear_text(struct context *context)
{
	context->text.len = 0;
	context->text.failed = false;
}

/* ---- HMAC ---- */

unsigned char *
HMAC(const char *algorithm, const void *key, int key_len, const void *data, size_t len, unsigned char *out,
     unsigned *ret_len)
{
	if (strcmp(algorithm, EVP_sha256()) != 0 || key_len != HMAC_KEY_LEN)
		return NULL;
	digest(DIGEST_HMAC, key, data, len, out);
	if (ret_len != NULL)
		*ret_len = SHA256_DIGEST_LENGTH;
	return out;
}

int
EVP_MAC_CTX_set_params(EVP_MAC_CTX *context, const OSSL_PARAM *params)
{
	return strcmp(params[0], "SHA256") == 0;
}

int
EVP_MAC_init(EVP_MAC_CTX *context, const void *key, size_t len, const OSSL_PARAM *none)
{
	if (len != HMAC_KEY_LEN)
		return 0;
	memcpy(context->secrets.key, key, len);
	clear_text(context);
	return 1;
}

int
EVP_MAC_update(EVP_MAC_CTX *context, const void *data, size_t len)
{
	idem_wire_write_raw(&context->text, data, len);
	return !context->text.failed;
}

int
EVP_MAC_final(EVP_MAC_CTX *context, unsigned char *out, size_t *ret_len, size_t cap)
{
	if (cap < SHA256_DIGEST_LENGTH)
		return 0;
	digest(DIGEST_HMAC, context->secrets.key, context->text.bytes, context->text.len, out);
	*ret_len = SHA256_DIGEST_LENGTH;
	return 1;
}

/* ---- AES-GCM ---- */

int
EVP_CipherInit_ex2(EVP_CIPHER_CTX *context, const char *algorithm, const void *key, const void *nonce,
                   int encrypts, const OSSL_PARAM *none)
{
	if (encrypts >= 0)
		context->encrypts = encrypts != 0;
	if (key != NULL)
		memcpy(context->secrets.key, key, sizeof context->secrets.key);
	if (nonce != NULL)
		memcpy(context->secrets.nonce, nonce, sizeof context->secrets.nonce);
	clear_text(context);
	context->data = NULL;
	context->data_len = 0;
	return 1;
}

int
EVP_CipherUpdate(EVP_CIPHER_CTX *context, void *out, int *ret_len, const void *in, int len)
{
	*ret_len = len;
	if (out == NULL)
		return EVP_MAC_update(context, in, (size_t)len);
	if (context->data == NULL)
		context->data = out;
	if (out != context->data + context->data_len)
		return 0;
	memmove(out, in, (size_t)len);
	context->data_len += (size_t)len;
	return 1;
}

int
EVP_CipherFinal_ex(EVP_CIPHER_CTX *context, void *out, int *ret_len)
{
	*ret_len = 0;
	return host_aes_gcm(context->encrypts, &context->secrets, context->text.bytes, context->text.len,
	                    context->data, context->data_len) == 1;
}

int
EVP_CIPHER_CTX_ctrl(EVP_CIPHER_CTX *context, int command, int len, void *tag)
{
	if (len != sizeof context->secrets.tag)
		return 0;
	if (command == EVP_CTRL_AEAD_SET_TAG)
		memcpy(context->secrets.tag, tag, (size_t)len);
	else
		memcpy(tag, context->secrets.tag, (size_t)len);
	return 1;
}

/* ---- secrets ---- */

/* Always reads all bytes, so that its running time does not reveal where the inputs differ. */
int
CRYPTO_memcmp(const void *a, const void *b, size_t len)
{
	volatile unsigned char difference = 0;

	for (size_t i = 0; i < len; i++)
		difference |= ((const unsigned char *)a)[i] ^ ((const unsigned char *)b)[i];
	return difference;
}

int
OPENSSL_hexchar2int(unsigned char digit)
{
	return idem_hex_digit((char)tolower(digit));
}
