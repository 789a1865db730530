/*
 * Stands in for the OpenSSL types in the Redis store's structures.  Members of these types point to the
 * struct socket of stream.c.
 */
#pragma once
#include <openssl/crypto.h>

typedef struct socket SSL, SSL_CTX, BIO_METHOD;
