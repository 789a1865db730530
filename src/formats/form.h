/* The fields of a form: application/x-www-form-urlencoded, or multipart/form-data. */
#ifndef IDEM_FORM_H
#define IDEM_FORM_H

#include <idem/fingerprint.h>

struct idem_form {
	struct idem_bytes type; /* the request's Content-Type */
	struct idem_bytes body;
	bool cut; /* body is only the beginning */
};

/* Tells whether a Content-Type is that of a form. */
bool idem_is_form(struct idem_bytes type);

enum idem_form_result {
	IDEM_FORM_FOUND,
	IDEM_FORM_ABSENT,
	IDEM_FORM_OTHER_TYPE, /* the body is no form */
	IDEM_FORM_AMBIGUOUS,  /* the field has different values, and servers disagree on which to use */
	IDEM_FORM_UNREAD,     /* the field was not found, but the body is cut off or malformed */
	IDEM_FORM_NOMEM,
};

/* With IDEM_FORM_FOUND, the caller frees *ret_value, which is decoded and has *ret_len bytes. */
enum idem_form_result idem_form_field(const struct idem_form *form, struct idem_bytes name, char **ret_value,
                                      size_t *ret_len) IDEM_MUST_CHECK;

/*
 * Hashes the form's fields, filtered by the rules' lists "ignore" and "only".  The form is treated as a flat
 * object, whose member "a" consists of the fields "a" and "a[...]" in their order.  Files are always
 * included.
 *
 * Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID if the form must be compared whole.  That is the case if
 * the form is malformed, if the rules name none of its fields, or if "only" has a nested JSON Pointer, which
 * would match no field.
 */
int idem_form_hash(const struct idem_form *form, const struct idem_body_rules *rules,
                   uint8_t digest[IDEM_SHA256_LEN]) IDEM_MUST_CHECK;

#endif
