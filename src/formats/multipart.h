/* The digest of a multipart body without its boundary, made while the body arrives. */
#ifndef IDEM_MULTIPART_H
#define IDEM_MULTIPART_H

#include <idem/fingerprint.h>

struct idem_multipart;

/*
 * Returns IDEM_OK or IDEM_E_NOMEM.  The caller must free() *ret_multipart, which is left untouched if the
 * type is not multipart.
 */
int idem_multipart_new(struct idem_bytes content_type, struct idem_multipart **ret_multipart) IDEM_MUST_CHECK;

void idem_multipart_add(struct idem_multipart *multipart, const char *data, size_t len);

struct idem_part {
	const char *name;        /* NULL for a file, and for what precedes the first boundary */
	struct idem_bytes value; /* if it has a name */
	struct idem_bytes whole; /* with its header, and without a boundary */
};

/*
 * Use this instead of idem_multipart_add() for a body that is in one piece.  Consumes *rest up to the end of
 * the next part.  The part's name is valid until the next call.  Returns false if no part is left.
 */
bool idem_multipart_next_part(struct idem_multipart *multipart, struct idem_bytes *rest,
                              struct idem_part *ret_part);

/* IDEM_OK; IDEM_E_INVALID: the body is malformed, or servers could read it in two ways; IDEM_E_NOMEM. */
int idem_multipart_end(struct idem_multipart *multipart, uint8_t digest[IDEM_SHA256_LEN]) IDEM_MUST_CHECK;

#endif
