/* Selects keys for a listing. */
#define _GNU_SOURCE /* memmem() */
#include "filter.h"

#include <string.h>

#include "describe.h"

const char *
idem_filter_set(struct idem_filter *filter, const char *name, const char *text)
{
	if (strcmp(name, "state") == 0) {
		if (strcmp(text, "running") != 0 && strcmp(text, "done") != 0 &&
		    strcmp(text, "in_doubt") != 0)
			return "is not running, done or in_doubt";
		filter->state = text;
	} else if (strcmp(name, "older") == 0) {
		if (!idem_read_time(text, &filter->older_ms))
			return "is not a time, such as 90s, 15m, 24h or 7d";
	} else if (strcmp(name, "prefix") == 0) {
		if (text[0] == '\0' ||
		    !idem_read_hex(text, filter->prefix, sizeof filter->prefix, &filter->prefix_len))
			return "is not an even number of hexadecimal digits";
	} else if (strcmp(name, "label") == 0) {
		filter->label = text;
	} else {
		return "is unknown";
	}
	return NULL;
}

static enum idem_match
match_label(const char *text, const struct idem_cell *cell)
{
	struct idem_bytes label = idem_cell_label(cell);

	if (text == NULL)
		return IDEM_MATCH_YES;
	if (idem_cell_hides_label(cell))
		return IDEM_MATCH_LABEL_ENCRYPTED;
	return label.data != NULL && memmem(label.data, label.len, text, strlen(text)) != NULL
	               ? IDEM_MATCH_YES
	               : IDEM_MATCH_NO;
}

enum idem_match
idem_filter_match(const struct idem_filter *filter, const struct idem_id *id, const struct idem_cell *cell)
{
	if (memcmp(id->b, filter->prefix, filter->prefix_len) != 0 || cell->age_ms < filter->older_ms ||
	    (filter->state != NULL && strcmp(filter->state, idem_cell_state(cell)) != 0))
		return IDEM_MATCH_NO;
	return match_label(filter->label, cell);
}
