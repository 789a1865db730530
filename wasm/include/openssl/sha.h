/*
 * SHA-256 from the host.  A short input is hashed in one call, which is several times as fast.  For a long
 * one, the host keeps the state by the address of its context.  So never copy a context.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>

#define SHA256_DIGEST_LENGTH 32

typedef struct {
	bool is_long;
	size_t len;
	unsigned char bytes[512];
} SHA256_CTX;

unsigned char *SHA256(const void *data, size_t len, unsigned char *digest);
int SHA256_Init(SHA256_CTX *context);
int SHA256_Update(SHA256_CTX *context, const void *data, size_t len);
int SHA256_Final(unsigned char *digest, SHA256_CTX *context);
