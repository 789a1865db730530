/* What a finished body has for the fingerprint. */
#ifndef IDEM_BODY_H
#define IDEM_BODY_H

#include <idem/fingerprint.h>
#include <idem/key.h>

#include "../formats/form.h"

/* How the digest came about; part of the hash, so that no two ways meet. */
enum idem_body_form {
	IDEM_BODY_FORM_RAW = 'r',
	IDEM_BODY_FORM_JSON = 'j',
	IDEM_BODY_FORM_NOT_JSON = 'n', /* JSON was wanted, and raw bytes came */
	IDEM_BODY_FORM_MULTIPART = 'm',
	IDEM_BODY_FORM_FIELDS = 'f', /* of a form, without those that do not count */
	IDEM_BODY_FORM_OFF = 'o',
};

/* These two describe a form as a whole. */
enum idem_body_form idem_body_form(const struct idem_body *body);
const uint8_t *idem_body_digest(const struct idem_body *body);

/*
 * Works as idem_body_set_type(), and lets "ignore" and "only" apply to a form's fields.  An older record has
 * the fingerprint of the whole form, so the caller must also look for that one, and for that id of an event.
 */
int idem_body_set_type_with_fields(struct idem_body *body, struct idem_bytes content_type) IDEM_MUST_CHECK;

/*
 * Leaves these fields out of a finished body's digest too, if the body is a form.  "form" has the whole body.
 * Returns IDEM_OK or IDEM_E_NOMEM.
 */
int idem_body_ignore_fields(struct idem_body *body, const struct idem_form *form,
                            struct idem_pointer *const *fields, size_t count) IDEM_MUST_CHECK;

/* Returns the digest of the fields that count, or NULL unless the body is a form with a named field. */
const uint8_t *idem_body_fields_digest(const struct idem_body *body);

/* These work as idem_fingerprint_make() and idem_key_add_namespace(), but take a form whole. */
int idem_fingerprint_make_whole(struct idem_bytes request, const struct idem_body *body,
                                struct idem_fingerprint *ret_fingerprint) IDEM_MUST_CHECK;
int idem_key_add_whole_namespace(struct idem_key *key, struct idem_bytes space,
                                 const struct idem_body *body) IDEM_MUST_CHECK;

/* All that a fingerprint needs of a body that is too long to be read as JSON.  It has no padding. */
struct idem_body_summary {
	uint8_t raw[IDEM_FINGERPRINT_LEN], canonical[IDEM_FINGERPRINT_LEN];
	uint8_t is_multipart;
};

/* The body must be finished, and have the mode IDEM_BODY_RAW. */
struct idem_body_summary idem_body_summarize(const struct idem_body *body);
/* Does for a new body what idem_body_add() and idem_body_finish() would do with the summarized bytes. */
void idem_body_restore(struct idem_body *body, const struct idem_body_summary *summary);

/* Its form if it counted byte by byte. */
enum idem_body_form idem_body_plain_form(const struct idem_body *body);
/* How many members alone were to count, if it has none of them; else 0. */
size_t idem_body_absent_members(const struct idem_body *body);

/*
 * Adds the fingerprint that a body with this SHA-256 has in a form that counts its bytes, if former has room.
 * Returns as idem_fingerprint_former().
 */
int idem_fingerprint_add_former(struct idem_bytes request, enum idem_body_form form, const uint8_t *sha256,
                                struct idem_former_fingerprints *former) IDEM_MUST_CHECK;

#endif
