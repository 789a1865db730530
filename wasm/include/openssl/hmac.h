/* HMAC-SHA-256 from the host, with a key of 32 bytes. */
#pragma once
#include <openssl/evp.h>

unsigned char *HMAC(const char *algorithm, const void *key, int key_len, const void *data, size_t len,
                    unsigned char *digest, unsigned *ret_len);
