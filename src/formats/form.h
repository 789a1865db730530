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
	IDEM_FORM_AMBIGUOUS,  /* it has several values, and servers differ in which they take */
	IDEM_FORM_UNREAD,     /* it may be in the part of the body that is cut off or malformed */
	IDEM_FORM_NOMEM,
};

/* With IDEM_FORM_FOUND, the caller frees *ret_value, which is decoded and has *ret_len bytes. */
enum idem_form_result idem_form_field(const struct idem_form *form, struct idem_bytes name, char **ret_value,
                                      size_t *ret_len) IDEM_MUST_CHECK;

/*
 * Makes the digest of the fields that count by the rules' "ignore" or "only".  The form is a flat object,
 * whose member "a" has the fields "a" and "a[...]" in their order.  Files always count.
 *
 * Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID if the form must be compared whole: it has no field that
 * the rules name, it is malformed, or one of "only" is nested, and so could select nothing.
 */
int idem_form_hash(const struct idem_form *form, const struct idem_body_rules *rules,
                   uint8_t digest[IDEM_SHA256_LEN]) IDEM_MUST_CHECK;

#endif
