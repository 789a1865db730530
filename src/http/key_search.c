/* Finds a request's key: see key_search.h. */
#include "key_search.h"

#include <stdio.h>
#include <stdlib.h>

#include "../base/bytes.h"
#include "events.h"
#include "submit.h"

const char idem_http_key_joined[] = "The field that carries the key repeats itself after a comma, as if it "
				    "was sent twice. Send it once, or in quotes.";
const char idem_http_key_unset[] =
	"The key is undefined, null, None, NaN or the nil UUID, so it counts as missing. "
	"Give each operation its own key.";

static enum idem_key_finding
explain(struct idem_key_search *search, enum idem_key_finding finding, const char *detail)
{
	search->detail = detail;
	return finding;
}

/* An event's sender cannot correct its id, so the event is not refused for it. */
static enum idem_key_finding
reject(struct idem_key_search *search, const char *detail)
{
	if (search->is_joined)
		return explain(search, IDEM_KEY_INVALID, idem_http_key_joined);
	return explain(search, idem_http_takes_any_id(search->rules) ? IDEM_KEY_UNUSABLE : IDEM_KEY_INVALID,
	               detail);
}

/* ---- expressions ---- */

/* A short value such as "7,7" is more likely a pair of numbers, unless it is a whole header. */
static bool
is_joined(const struct idem_key_reading *reading, struct idem_bytes value)
{
	return (reading->is_one_header || value.len >= sizeof "12345678,12345678" - 1) &&
	       idem_key_is_repeated(value);
}

void
idem_key_note_line(struct idem_key_reading *reading, size_t earlier, struct idem_bytes value)
{
	reading->has_header = true;
	reading->has_two_lines |= earlier > 0;
	reading->is_joined |= is_joined(reading, value);
}

/* A key in two lines is refused, because it and a request that has the key once might both be executed. */
static enum idem_key_finding
read_expression(struct idem_key_search *search, const struct idem_key_reading *reading)
{
	if (reading->has_two_lines)
		return explain(
			search, IDEM_KEY_INVALID,
			"The field that carries the key was sent more than once. Send it in one field line.");
	search->is_joined |=
		reading->is_joined || (reading->may_hide_header && is_joined(reading, reading->text));
	if (reading->has_header || (reading->text.len > 0 && !reading->has_only_headers))
		return IDEM_KEY_FOUND;
	return IDEM_KEY_ABSENT;
}

/* ---- the body ---- */

static enum idem_key_finding
read_member(struct idem_key_search *search, struct idem_key_reading *reading)
{
	search->searched_json = true;
	switch (idem_body_member(search->body, reading->member, &reading->text)) {
	case IDEM_MEMBER_FOUND:
		search->parsed_body = true;
		return reading->text.len > 0 ? IDEM_KEY_FOUND : IDEM_KEY_ABSENT;
	case IDEM_MEMBER_NOT_TEXT:
		return reject(search, "The member of the request body that holds the key is neither a string "
		                      "nor an integer.");
	case IDEM_MEMBER_ABSENT:
		search->parsed_body = true;
		return IDEM_KEY_ABSENT;
	default:
		if (search->form.cut)
			search->detail = "The key is a member of the request body, and a body above 1 MB is "
					 "not read as JSON.";
		return IDEM_KEY_ABSENT;
	}
}

/* Tells whether a form's field counts as a key on a route that stops double submits. */
static enum idem_key_finding
check_hidden_key(struct idem_key_search *search, struct idem_key_reading *reading)
{
	/* The page's script has not filled in the key. */
	if (reading->text.len == 0)
		return IDEM_KEY_ABSENT;
	if (idem_is_checkout(search->rules->settings) || !idem_http_keeps_form(search->fields))
		return IDEM_KEY_FOUND;
	/* The key is kept, because it still names the browser. */
	free(search->ignored_memory);
	search->ignored = reading->text;
	search->ignored_memory = reading->memory;
	reading->memory = nullptr;
	return IDEM_KEY_ABSENT;
}

static enum idem_key_finding
read_form(struct idem_key_search *search, struct idem_key_reading *reading)
{
	const struct idem_form *form = &search->form;
	const char *text = form->body.data;
	char *value;
	size_t len;

	if (form->type.len == 0 || !search->has_body)
		return IDEM_KEY_ABSENT;
	switch (form->body.len > 0 ? idem_form_field(form, reading->text, &value, &len) : IDEM_FORM_UNREAD) {
	case IDEM_FORM_FOUND:
		reading->memory = value;
		reading->text = (struct idem_bytes){value, len};
		return search->rules->settings->stops_double_submits ? check_hidden_key(search, reading)
		                                                     : IDEM_KEY_FOUND;
	case IDEM_FORM_ABSENT:
		/* curl and others send JSON with a form's Content-Type by default. */
		search->parsed_body |= text[0] != '{' && text[0] != '[';
		return IDEM_KEY_ABSENT;
	case IDEM_FORM_OTHER_TYPE:
		return IDEM_KEY_ABSENT;
	case IDEM_FORM_UNREAD:
		return explain(
			search, IDEM_KEY_ABSENT,
			"The key is a field of the form, and only the first 1 MB of a well-formed body is "
			"searched for it.");
	case IDEM_FORM_AMBIGUOUS:
		return reject(search, "The form field that holds the key has several values.");
	default:
		return IDEM_KEY_FAILED;
	}
}

/* ---- alternatives ---- */

/* After IDEM_KEY_FOUND, reading->text is the part's value. */
static enum idem_key_finding
read_part(struct idem_key_search *search, size_t index, struct idem_key_reading *reading)
{
	enum idem_key_finding finding;

	*reading = (struct idem_key_reading){};
	if (!search->read(search, index, reading))
		return IDEM_KEY_FAILED;
	if (reading->source == IDEM_KEY_IN_EXPRESSION || reading->source == IDEM_KEY_IN_TEXT)
		return read_expression(search, reading);
	finding = reading->source == IDEM_KEY_IN_MEMBER ? read_member(search, reading)
	                                                : read_form(search, reading);
	if (finding == IDEM_KEY_ABSENT && search->packed != nullptr)
		search->detail = search->packed;
	return finding;
}

/*
 * Tells whether a value is what a faulty client writes for an unset variable, such as "undefined".  It counts
 * as missing, because all of that client's requests would share it.  An event's id never does: its sender
 * repeats the event in any case, and the body tells events apart.
 */
static bool
is_unset(const struct idem_http_rules *rules, struct idem_bytes value)
{
	static const struct idem_bytes words[] = {IDEM_BYTES_LITERAL("undefined"), IDEM_BYTES_LITERAL("null"),
	                                          IDEM_BYTES_LITERAL("None"), IDEM_BYTES_LITERAL("NaN"),
	                                          /* A UUID's zero value, as in Go, C# and Rust. */
	                                          IDEM_BYTES_LITERAL("00000000-0000-0000-0000-000000000000"),
	                                          IDEM_BYTES_LITERAL("00000000000000000000000000000000")};
	const char *text = value.data;

	if (rules->is_for_events)
		return false;
	if (value.len > 2 && text[0] == '"' && text[value.len - 1] == '"')
		value = (struct idem_bytes){text + 1, value.len - 2};
	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (idem_bytes_equal(value, words[i]))
			return true;
	return false;
}

static enum idem_key_finding
join_parts(struct idem_key_search *search, struct idem_key_reading *parts, struct idem_key *ret_key)
{
	const size_t count = parts->count;
	struct idem_bytes values[IDEM_KEY_PARTS_MAX];
	int rc;

	for (size_t i = 0; i < count; i++)
		values[i] = parts[i].text.len > 0 ? parts[i].text : idem_bytes_of("");
	search->is_field = parts[count - 1].source == IDEM_KEY_IN_EXPRESSION;
	rc = idem_http_make_key(search->rules, values, count, search->is_field, ret_key, search->buf,
	                        IDEM_HTTP_DETAIL_MAX);
	if (rc != IDEM_OK)
		return rc == IDEM_E_INVALID ? reject(search, search->buf) : IDEM_KEY_FAILED;
	if (count == 1) {
		search->sent = parts->text;
		search->memory = parts->memory;
		parts->memory = nullptr;
	}
	return IDEM_KEY_FOUND;
}

/* Reads the alternative that begins at the part *next, and advances *next over the parts that were read. */
static enum idem_key_finding
read_alternative(struct idem_key_search *search, size_t *next, struct idem_key_reading *parts,
                 struct idem_key *ret_key)
{
	size_t absent = 0, first_absent = 0, i = 0;

	do {
		enum idem_key_finding finding = read_part(search, (*next)++, &parts[i]);

		if (finding == IDEM_KEY_FOUND && i + 1 == parts->count &&
		    is_unset(search->rules, parts[i].text))
			finding = explain(search, IDEM_KEY_ABSENT, idem_http_key_unset);
		if (finding != IDEM_KEY_FOUND && finding != IDEM_KEY_ABSENT)
			return finding;
		if (finding == IDEM_KEY_ABSENT && absent++ == 0)
			first_absent = i;
	} while (++i < parts->count);

	if (absent == 0)
		return join_parts(search, parts, ret_key);
	if (absent == parts->count)
		return IDEM_KEY_ABSENT;
	/* No later alternative is tried, because it might give different requests the same key. */
	if (search->detail == nullptr) {
		(void)snprintf(search->buf, IDEM_HTTP_DETAIL_MAX,
		               "The key has %zu parts, and the request lacks part %zu.", parts->count,
		               first_absent + 1);
		search->detail = search->buf;
	}
	return IDEM_KEY_UNUSABLE;
}

enum idem_key_finding
idem_http_find_key(struct idem_key_search *search, struct idem_key *ret_key)
{
	enum idem_key_finding finding = IDEM_KEY_ABSENT;

	for (size_t next = 0; finding == IDEM_KEY_ABSENT && next < search->part_count;) {
		struct idem_key_reading parts[IDEM_KEY_PARTS_MAX];
		const size_t first = next;

		finding = read_alternative(search, &next, parts, ret_key);
		for (size_t i = 0; i < next - first; i++)
			free(parts[i].memory);
	}
	if (finding != IDEM_KEY_ABSENT || search->detail != nullptr || !search->has_body ||
	    search->parsed_body)
		return finding;
	if (search->searched_json)
		search->detail = "The key is a member of the request body, which is not valid JSON.";
	else
		search->detail = "The key is a field of a form, and the request body is not a form.";
	return finding;
}
