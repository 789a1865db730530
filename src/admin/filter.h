/* Selects keys for a listing. */
#ifndef IDEM_ADMIN_FILTER_H
#define IDEM_ADMIN_FILTER_H

#include <idem/store.h>

/* A zeroed filter selects every key. */
struct idem_filter {
	const char *state, *label;
	uint64_t older_ms;
	unsigned status_min, status_max; /* of the recorded response; both 0 for any key */
	uint8_t prefix[IDEM_ID_LEN];
	size_t prefix_len;

	/* These four conditions select only keys in doubt.  "by_note" is true if any of them is set. */
	const char *cause, *backend;
	uint64_t since_ms, before_ms; /* when the doubt began, in Unix time */
	bool by_note;
};

enum idem_match {
	IDEM_MATCH_NO,
	IDEM_MATCH_YES,
	/*
	 * The key is not selected.  The filter needs the key's label, or the details of its doubt, but they
	 * are encrypted.
	 */
	IDEM_MATCH_LABEL_ENCRYPTED,
	IDEM_MATCH_NOTE_ENCRYPTED,
};

/*
 * Sets one condition.  The name is that of the command's option, such as "state" for --state.  The text must
 * outlive the filter.  Returns NULL, or what is wrong with the text, such as "is not a time".
 */
const char *idem_filter_set(struct idem_filter *filter, const char *name, const char *text) IDEM_MUST_CHECK;

/* Tells whether the label contains the word as a whole word.  Spaces and double quotes separate words. */
bool idem_label_has_word(struct idem_bytes label, const char *word);

/* Tests a key against the conditions that need no payload. */
bool idem_filter_may_match(const struct idem_filter *filter, const struct idem_id *id,
                           const struct idem_cell *cell);

/*
 * Tests a key against the filter.  The cell must come from a listing (listing.h), which reads a doubt's
 * details in full.
 */
enum idem_match idem_filter_match(const struct idem_filter *filter, const struct idem_id *id,
                                  const struct idem_cell *cell);

#endif
