/* The types in the Redis store's structures.  stream.c keeps its own in them. */
#pragma once
#include <openssl/crypto.h>

typedef struct socket SSL, SSL_CTX, BIO_METHOD;
