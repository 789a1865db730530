/* HMAC from node:crypto. */
#pragma once
#include <openssl/evp.h>

unsigned char *IMPORTED(HMAC)(const char *algorithm, const void *key, int key_len, const void *data,
                              size_t len, unsigned char *digest, unsigned *ret_len);
