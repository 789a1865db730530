/* Unpacks a body of the content coding gzip or deflate, within a bound. */
#ifndef IDEM_GZIP_H
#define IDEM_GZIP_H

#include <idem/types.h>

/*
 * Unpacks a whole body.  Returns IDEM_OK, and the caller frees *ret_text, which has a NUL after its *ret_len
 * bytes.  Stops with IDEM_E_FULL once the text exceeds max bytes.  Returns IDEM_E_INVALID if packed has
 * another coding, is damaged or truncated, or has trailing bytes.  May also return IDEM_E_NOMEM.
 */
int idem_gunzip(struct idem_bytes packed, size_t max, char **ret_text, size_t *ret_len) IDEM_MUST_CHECK;

/* Unpacks piece by piece, in about 40 kB of memory. */
struct idem_unpacker;

/* packed must outlive *ret_unpacker.  IDEM_OK; IDEM_E_INVALID: it has 4 GB or more; IDEM_E_NOMEM. */
int idem_unpacker_new(struct idem_bytes packed, struct idem_unpacker **ret_unpacker) IDEM_MUST_CHECK;

/*
 * Unpacks the next size bytes, and sets *ret_len.  That length is less than size only at the end of the data.
 * Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID for bad data as in idem_gunzip().
 */
int idem_unpacker_read(struct idem_unpacker *unpacker, void *buffer, size_t size,
                       size_t *ret_len) IDEM_MUST_CHECK;

/* Takes a piece of the unpacked bytes.  Any other result than IDEM_OK ends the unpacking. */
typedef int idem_unpacker_take(void *data, struct idem_bytes piece);

/*
 * Use this instead of idem_unpacker_read() if the packed bytes arrive in pieces.  The unpacker must have been
 * made with no bytes.  Returns IDEM_OK, the error of take(), or the same errors as idem_unpacker_read().
 */
int idem_unpacker_add(struct idem_unpacker *unpacker, struct idem_bytes packed, idem_unpacker_take *take,
                      void *data) IDEM_MUST_CHECK;

/* Tells whether the pieces so far are a complete stream. */
bool idem_unpacker_has_ended(const struct idem_unpacker *unpacker);

/* Accepts NULL. */
void idem_unpacker_free(struct idem_unpacker *unpacker);

#endif
