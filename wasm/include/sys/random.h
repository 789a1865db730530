/* There is one source of random bytes. */
#include <openssl/rand.h>

#define getrandom(buf, len, flags) (RAND_bytes(buf, len) == 1 ? (len) : 0)
