/* Selects keys for a listing. */
#define _GNU_SOURCE /* memmem() */
#include "filter.h"

#include <stdlib.h>
#include <string.h>

#include "../engine/record.h"
#include "describe.h"

static const char *
set_by_note(struct idem_filter *filter, const char *name, const char *text)
{
	uint64_t ms;

	if (strcmp(name, "cause") == 0) {
		if (text[0] == '\0' || !idem_cause_is_valid(text))
			return "is not a cause, such as timeout or status-503";
		filter->cause = text;
	} else if (strcmp(name, "backend") == 0) {
		if (text[0] == '\0' || strstr(text, "://") != NULL)
			return "is not an address, such as 10.0.0.7 or 10.0.0.7:8080";
		filter->backend = text;
	} else if (strcmp(name, "since") != 0 && strcmp(name, "until") != 0) {
		return "is unknown";
	} else if (!idem_read_moment(text, &ms)) {
		return "is not a date with its zone, such as 2026-03-01T14:05:09Z, or a time ago, such as "
		       "15m";
	} else if (strcmp(name, "since") == 0) {
		filter->since_ms = ms;
	} else {
		/* Include the whole second of "until", because dates are shown in whole seconds. */
		filter->before_ms = (ms / 1000 + 1) * 1000;
	}
	filter->by_note = true;
	return filter->before_ms > 0 && filter->since_ms >= filter->before_ms
	               ? "puts \"since\" later than \"until\": swap them"
	               : NULL;
}

/*
 * Filters by the first half of an id.  That half depends only on the scope, so it is computed with a dummy
 * key.
 */
static const char *
set_scope(struct idem_filter *filter, const char *text)
{
	static const struct idem_key any = {.len = 1, .text = "-"};
	struct idem_id id;

	if (idem_id_make((struct idem_bytes){text, strlen(text)}, &any, &id) != IDEM_OK)
		return "cannot be hashed";
	filter->prefix_len = IDEM_ID_LEN / 2;
	memcpy(filter->prefix, id.b, filter->prefix_len);
	return NULL;
}

static const char *
set_status(struct idem_filter *filter, const char *text)
{
	bool is_class = text[0] != '\0' && strcasecmp(text + 1, "xx") == 0;

	if (text[0] < '2' || text[0] > '5' || strlen(text) != 3 ||
	    (!is_class && strspn(text, "0123456789") != 3))
		return "is not a status or a class of statuses, such as 500 or 5xx";
	filter->status_min = (unsigned)strtoul(text, nullptr, 10) * (is_class ? 100 : 1);
	filter->status_max = filter->status_min + (is_class ? 99 : 0);
	return nullptr;
}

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
	} else if (strcmp(name, "status") == 0) {
		return set_status(filter, text);
	} else if (strcmp(name, "scope") == 0) {
		return set_scope(filter, text);
	} else if (strcmp(name, "label") == 0) {
		filter->label = text;
	} else {
		return set_by_note(filter, name, text);
	}
	return NULL;
}

/* Tells whether the address is "wanted", which may be given without a port. */
static bool
is_backend(const char *wanted, const char *address)
{
	size_t len = strlen(wanted);

	return strncmp(wanted, address, len) == 0 &&
	       (address[len] == '\0' || address + len == strrchr(address, ':'));
}

static enum idem_match
match_note(const struct idem_filter *filter, const struct idem_cell *cell)
{
	struct idem_doubt doubt = idem_cell_doubt(cell);

	if (doubt.since_ms < filter->since_ms ||
	    (filter->before_ms > 0 && doubt.since_ms >= filter->before_ms))
		return IDEM_MATCH_NO;
	if ((filter->cause == NULL || strcmp(filter->cause, doubt.cause) == 0) &&
	    (filter->backend == NULL || is_backend(filter->backend, doubt.backend)))
		return IDEM_MATCH_YES;
	return strcmp(doubt.cause, IDEM_CAUSE_ENCRYPTED) == 0 ? IDEM_MATCH_NOTE_ENCRYPTED : IDEM_MATCH_NO;
}

static bool
is_border(char c)
{
	return c == ' ' || c == '"';
}

bool
idem_label_has_word(struct idem_bytes label, const char *word)
{
	const char *text = label.data;
	size_t len = strlen(word);

	for (size_t i = 0; i + len <= label.len; i++)
		if ((i == 0 || is_border(text[i - 1])) && memcmp(text + i, word, len) == 0 &&
		    (i + len == label.len || is_border(text[i + len])))
			return true;
	return false;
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

/* An encrypted record has its status in plain text. */
static bool
matches_status(const struct idem_filter *filter, const struct idem_cell *cell)
{
	unsigned status = cell->state == IDEM_STORED ? idem_record_read_status(cell->payload) : 0;

	return filter->status_max == 0 || (status >= filter->status_min && status <= filter->status_max);
}

bool
idem_filter_may_match(const struct idem_filter *filter, const struct idem_id *id,
                      const struct idem_cell *cell)
{
	return memcmp(id->b, filter->prefix, filter->prefix_len) == 0 && cell->age_ms >= filter->older_ms &&
	       (filter->state == NULL || strcmp(filter->state, idem_cell_state(cell)) == 0) &&
	       (!filter->by_note || idem_cell_is_in_doubt(cell));
}

enum idem_match
idem_filter_match(const struct idem_filter *filter, const struct idem_id *id, const struct idem_cell *cell)
{
	enum idem_match match;

	if (!idem_filter_may_match(filter, id, cell) || !matches_status(filter, cell))
		return IDEM_MATCH_NO;
	match = filter->by_note ? match_note(filter, cell) : IDEM_MATCH_YES;
	return match == IDEM_MATCH_YES ? match_label(filter->label, cell) : match;
}
