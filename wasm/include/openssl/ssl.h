/* The types in the Redis store's structures.  stream.c keeps a handle of JavaScript in them. */
#pragma once
#include <openssl/crypto.h>

typedef struct tls_settings SSL, SSL_CTX, BIO_METHOD;
