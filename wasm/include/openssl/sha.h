/*
 * SHA-256, computed by the host program.  A short input is hashed in one call to the host, which is several
 * times faster than separate calls.  For a long input, the host keeps the hash's state, and finds it by the
 * address of the SHA256_CTX.  So never copy a SHA256_CTX.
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
