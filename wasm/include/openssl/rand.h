/* Random bytes from node:crypto. */
#include <imported.h>

int IMPORTED(RAND_bytes)(void *buf, int len);
