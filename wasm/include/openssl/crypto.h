/* OpenSSL's functions for memory that holds secrets. */
#pragma once
#include <stdlib.h>
#include <string.h>

#define OPENSSL_malloc malloc
#define OPENSSL_cleanse explicit_bzero

int CRYPTO_memcmp(const void *a, const void *b, size_t len);
int OPENSSL_hexchar2int(unsigned char digit);

static inline void
OPENSSL_clear_free(void *bytes, size_t len)
{
	if (bytes != NULL)
		explicit_bzero(bytes, len);
	free(bytes);
}

static inline void *
OPENSSL_clear_realloc(void *old, size_t old_len, size_t len)
{
	void *bytes = malloc(len);

	if (bytes != NULL && old != NULL) {
		memcpy(bytes, old, old_len < len ? old_len : len);
		OPENSSL_clear_free(old, old_len);
	}
	return bytes;
}
