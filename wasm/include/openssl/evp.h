/* The part of OpenSSL's EVP that Idem uses.  In openssl.c, each function supports only one algorithm. */
#pragma once
#include <openssl/crypto.h>

#define EVP_MAX_MD_SIZE 64
#define EVP_MAX_BLOCK_LENGTH 32
#define EVP_sha1() "sha1"
#define EVP_sha256() "sha256"
#define EVP_aes_256_gcm() "aes-256-gcm"

typedef struct context EVP_MAC_CTX, EVP_CIPHER_CTX, EVP_ENCODE_CTX;

struct context *context_new(void);
void context_free(struct context *context);

int EVP_Digest(const void *data, size_t len, unsigned char *digest, unsigned *ret_len, const char *algorithm,
               void *engine);

typedef const char EVP_MAC, *OSSL_PARAM;

#define EVP_MAC_fetch(library, name, properties) (name)
#define EVP_MAC_free(mac) ((void)0)
#define EVP_MAC_CTX_new(mac) context_new()
#define EVP_MAC_CTX_free context_free

int EVP_MAC_CTX_set_params(EVP_MAC_CTX *context, const OSSL_PARAM *params);
int EVP_MAC_init(EVP_MAC_CTX *context, const void *key, size_t len, const OSSL_PARAM *none);
int EVP_MAC_update(EVP_MAC_CTX *context, const void *data, size_t len);
int EVP_MAC_final(EVP_MAC_CTX *context, unsigned char *out, size_t *ret_len, size_t cap);

enum { EVP_CTRL_AEAD_GET_TAG, EVP_CTRL_AEAD_SET_TAG };

#define EVP_CIPHER_CTX_new context_new
#define EVP_CIPHER_CTX_free context_free

int EVP_CipherInit_ex2(EVP_CIPHER_CTX *context, const char *algorithm, const void *key, const void *nonce,
                       int encrypts, const OSSL_PARAM *none);
/* Successive calls must write to adjacent memory.  The output is valid only after EVP_CipherFinal_ex(). */
int EVP_CipherUpdate(EVP_CIPHER_CTX *context, void *out, int *ret_len, const void *in, int len);
int EVP_CipherFinal_ex(EVP_CIPHER_CTX *context, void *out, int *ret_len);
int EVP_CIPHER_CTX_ctrl(EVP_CIPHER_CTX *context, int command, int len, void *tag);

/* Base64.  The two functions below are in base64.c. */
#define EVP_ENCODE_CTX_new context_new
#define EVP_ENCODE_CTX_free context_free
#define EVP_DecodeInit(context) ((void)0)
#define EVP_DecodeFinal(context, out, ret_len) (*(ret_len) = 0, 1)

int EVP_EncodeBlock(unsigned char *out, const void *in, int len);
/* Unlike with OpenSSL, the caller must pass the whole text in one call. */
int EVP_DecodeUpdate(EVP_ENCODE_CTX *context, void *out, int *ret_len, const void *in, int len);
