/* Unpacks a body of the content coding gzip or deflate, within a bound. */
#ifndef IDEM_GZIP_H
#define IDEM_GZIP_H

#include <idem/types.h>

/*
 * IDEM_OK: the caller frees *ret_text, which has a NUL behind its *ret_len bytes.  IDEM_E_FULL: it has more
 * than max bytes, of which no more were unpacked.  IDEM_E_INVALID: it has another coding, is damaged or cut
 * short, or is followed by something else.  IDEM_E_NOMEM.
 */
int idem_gunzip(struct idem_bytes packed, size_t max, char **ret_text, size_t *ret_len) IDEM_MUST_CHECK;

#endif
