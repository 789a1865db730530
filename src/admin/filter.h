/* Selects keys for a listing. */
#ifndef IDEM_ADMIN_FILTER_H
#define IDEM_ADMIN_FILTER_H

#include <idem/store.h>

/* A zeroed filter selects every key. */
struct idem_filter {
	const char *state, *label;
	uint64_t older_ms;
	uint8_t prefix[IDEM_ID_LEN];
	size_t prefix_len;
};

enum idem_match {
	IDEM_MATCH_NO,
	IDEM_MATCH_YES,
	IDEM_MATCH_LABEL_ENCRYPTED, /* unknown, so the key is not selected */
};

/*
 * Sets the condition that the command has as --NAME.  The text must outlive the filter.  Returns NULL, or
 * what is wrong with the text, such as "is not a time".
 */
const char *idem_filter_set(struct idem_filter *filter, const char *name, const char *text) IDEM_MUST_CHECK;

enum idem_match idem_filter_match(const struct idem_filter *filter, const struct idem_id *id,
                                  const struct idem_cell *cell);

#endif
