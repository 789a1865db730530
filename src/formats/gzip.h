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

/* Unpacks piece by piece, in about 40 kB of memory. */
struct idem_unpacker;

/* packed must outlive *ret_unpacker.  IDEM_OK; IDEM_E_INVALID: it has 4 GB or more; IDEM_E_NOMEM. */
int idem_unpacker_new(struct idem_bytes packed, struct idem_unpacker **ret_unpacker) IDEM_MUST_CHECK;

/* IDEM_OK: *ret_len is less than size only at the end.  IDEM_E_INVALID, as above.  IDEM_E_NOMEM. */
int idem_unpacker_read(struct idem_unpacker *unpacker, void *buffer, size_t size,
                       size_t *ret_len) IDEM_MUST_CHECK;

/* Takes a piece of the unpacked bytes.  Any other result than IDEM_OK ends the unpacking. */
typedef int idem_unpacker_take(void *data, struct idem_bytes piece);

/*
 * Instead of read(), for packed bytes that arrive in pieces, after new() without any.  Returns IDEM_OK, the
 * error of take(), or one of read().
 */
int idem_unpacker_add(struct idem_unpacker *unpacker, struct idem_bytes packed, idem_unpacker_take *take,
                      void *data) IDEM_MUST_CHECK;

/* Tells whether the pieces so far are a complete stream. */
bool idem_unpacker_has_ended(const struct idem_unpacker *unpacker);

/* Accepts NULL. */
void idem_unpacker_free(struct idem_unpacker *unpacker);

#endif
