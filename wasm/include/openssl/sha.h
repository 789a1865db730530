/*
 * SHA-256 from node:crypto.  A short input is hashed in one call, which is several times as fast.  For a long
 * one, JavaScript keeps the state by the address of its context.  So never copy a context.
 */
#pragma once
#include <imported.h>
#include <stdbool.h>
#include <string.h>

#define SHA256_DIGEST_LENGTH 32

typedef struct {
	bool is_long;
	size_t len;
	unsigned char bytes[512];
} SHA256_CTX;

unsigned char *IMPORTED(SHA256)(const void *data, size_t len, unsigned char *digest);
void IMPORTED(hash_begin)(SHA256_CTX *context);
void IMPORTED(hash_add)(SHA256_CTX *context, const void *data, size_t len);
void IMPORTED(hash_end)(SHA256_CTX *context, unsigned char *digest);

static inline int
SHA256_Init(SHA256_CTX *context)
{
	context->is_long = false;
	context->len = 0;
	return 1;
}

static inline int
SHA256_Update(SHA256_CTX *context, const void *data, size_t len)
{
	if (!context->is_long && len > sizeof context->bytes - context->len) {
		context->is_long = true;
		hash_begin(context);
		hash_add(context, context->bytes, context->len);
	}
	if (context->is_long) {
		hash_add(context, data, len);
	} else {
		memcpy(context->bytes + context->len, data, len);
		context->len += len;
	}
	return 1;
}

static inline int
SHA256_Final(unsigned char *digest, SHA256_CTX *context)
{
	if (context->is_long)
		hash_end(context, digest);
	else
		(void)SHA256(context->bytes, context->len, digest);
	return 1;
}
