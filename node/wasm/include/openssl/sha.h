/* SHA-256 from node:crypto, which keeps the state by the address of its context.  So never copy a context. */
#pragma once
#include <imported.h>
#include <stddef.h>

#define SHA256_DIGEST_LENGTH 32

typedef char SHA256_CTX;

int IMPORTED(SHA256_Init)(SHA256_CTX *context);
int IMPORTED(SHA256_Update)(SHA256_CTX *context, const void *data, size_t len);
int IMPORTED(SHA256_Final)(unsigned char *digest, SHA256_CTX *context);
unsigned char *IMPORTED(SHA256)(const void *data, size_t len, unsigned char *digest);
