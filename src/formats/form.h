/* A field of a form: application/x-www-form-urlencoded, or multipart/form-data. */
#ifndef IDEM_FORM_H
#define IDEM_FORM_H

#include <idem/types.h>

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

#endif
