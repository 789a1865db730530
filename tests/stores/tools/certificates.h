/* Certificates for tests, made with openssl(1): of the authority "ca" for "server" (127.0.0.1 and localhost),
 * "elsewhere", "client" and "gateway"; of "stranger" for "intruder"; and client's key with a passphrase. */
#ifndef IDEM_TEST_CERTIFICATES_H
#define IDEM_TEST_CERTIFICATES_H

extern char certificates_directory[64];

/* For all tests of a program. */
int certificates_make_all(void **state);
int certificates_remove(void **state);
/* Options with FILES for where they are; in a buffer that the next call takes. */
const char *certificates_with_files(const char *options);

#endif
