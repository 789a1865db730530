/* Random bytes from the host. */
int RAND_bytes(void *buf, int len);
