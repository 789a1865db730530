/* The JSON members and form fields that may differ between a route's duplicates. */
#ifndef IDEM_HOST_IGNORED_H
#define IDEM_HOST_IGNORED_H

#include <idem/fingerprint.h>

#include "../http/settings.h"

#define IDEM_IGNORED_MAX 64

struct idem_option_fault;
struct idem_terms;

struct idem_ignored {
	struct idem_pointer *all[IDEM_IGNORED_MAX];
	size_t count;
};

/*
 * Fills an empty list from the setting "ignore" and from a contract's terms, which may be NULL.  If "ignore"
 * is given, this also makes the route compare bodies as JSON.  The caller must clear the list, even after an
 * error.  Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID after filling in *fault.
 */
int idem_ignored_read(struct idem_ignored *ignored, const struct idem_terms *terms,
                      struct idem_settings *settings, struct idem_option_fault *fault) IDEM_MUST_CHECK;

void idem_ignored_clear(struct idem_ignored *ignored);

#endif
