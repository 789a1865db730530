/* Maps getrandom() to RAND_bytes(), so that there is only one source of random bytes. */
#include <openssl/rand.h>

#define getrandom(buf, len, flags) (RAND_bytes(buf, len) == 1 ? (len) : 0)
