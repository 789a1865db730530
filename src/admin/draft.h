/* Checks a response that an operator gives, and makes its record. */
#ifndef IDEM_ADMIN_DRAFT_H
#define IDEM_ADMIN_DRAFT_H

#include <idem/idem.h>

#define IDEM_DRAFT_FIELDS_MAX 256

/*
 * A response that an operator is putting together.  Zero it, and set the response's status, reason and body.
 * It only points to the caller's bytes.
 */
struct idem_draft {
	struct idem_response response;
	struct idem_field fields[IDEM_DRAFT_FIELDS_MAX];
	struct idem_evidence evidence; /* what its headers say about the request's outcome */
	uint64_t length;               /* its Content-Length, or 0 */
	bool has_length;
};

/* Adds a header, but skips those that gateways do not record.  Returns NULL, or an error message. */
const char *idem_draft_add(struct idem_draft *draft, struct idem_field field) IDEM_MUST_CHECK;

/* Tells whether the body is shorter than its Content-Length. */
bool idem_draft_is_truncated(const struct idem_draft *draft);

/* Returns NULL, or why clients could not read the body in the way that its headers announce. */
const char *idem_draft_check_body(const struct idem_draft *draft) IDEM_MUST_CHECK;

/* Tells whether a gateway with the default lists of statuses would record the response. */
bool idem_draft_is_final(const struct idem_draft *draft);

/* The caller frees the record.  Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID if a part is too long. */
int idem_draft_encode(const struct idem_draft *draft, struct idem_bytes label, void **ret_record,
                      size_t *ret_len) IDEM_MUST_CHECK;

#endif
