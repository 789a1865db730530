/* Decides whether a record is replayed, and with which fields. */
#include <string.h>

#include "../engine/content.h"
#include "../formats/events.h"
#include "fields.h"

/*
 * Refuses a retry whose record has no body.  The error response carries the record's status, and its Location
 * if it has one.
 */
static enum idem_http_step
refuse_as_not_kept(const struct idem_response *record, struct idem_problem *ret_problem)
{
	struct idem_bytes run = record->field_run;
	struct idem_field field;

	*ret_problem = (struct idem_problem){.code = IDEM_PROBLEM_RESPONSE_NOT_KEPT,
	                                     .original_status = record->status};
	while (idem_response_next(&run, &field)) {
		if (IS_NAMED(field.name, "Location")) {
			ret_problem->original_location = field.value;
			break;
		}
	}
	return IDEM_HTTP_ANSWER;
}

enum idem_http_step
idem_http_plan_replay(int status, const struct idem_response *record, bool may_ask,
                      struct idem_problem *ret_problem)
{
	/*
	 * The record is unreadable, or it needs nginx's internal redirects, which this host has not followed.
	 * So the host cannot check that this caller may see the record.  Do not answer response-not-kept,
	 * because that error reveals parts of the record, and says that this request was executed.
	 */
	if (status != IDEM_OK)
		return idem_http_refuse(IDEM_PROBLEM_OUTCOME_UNKNOWN, NULL, ret_problem);
	if (record->body_kept)
		return IDEM_HTTP_SEND_RECORD;
	if (may_ask && (record->host_flags & IDEM_RECORD_UNPROVEN) != 0)
		return IDEM_HTTP_ASK;
	return refuse_as_not_kept(record, ret_problem);
}

struct idem_bytes
idem_http_begin_replay(const struct idem_response *record, struct idem_bytes *ret_charset)
{
	struct idem_bytes rest = record->field_run;
	struct idem_field first;
	bool has_charset = (record->host_flags & IDEM_RECORD_CHARSET) != 0 &&
	                   idem_response_next(&rest, &first) && IS_NAMED(first.name, "X-Accel-Charset");

	*ret_charset = has_charset ? first.value : (struct idem_bytes){0};
	return has_charset ? rest : record->field_run;
}

/*
 * IDEM_OUTCOME_FIELD is never replayed.  A record can have that field for nginx's internal redirects, or
 * because a backend wrote the record, or because it is an old one.  Hidden fields are filtered again here,
 * because a backend or a host with other settings may have written the record.
 */
static bool
is_replayed(const struct idem_http_rules *rules, struct idem_bytes name)
{
	if (IS_NAMED(name, IDEM_OUTCOME_FIELD))
		return false;
	return !is_listed_as_hidden(rules, name) || is_same_name(name, rules->trace_field) ||
	       IS_NAMED(name, "Content-Type");
}

bool
idem_http_next_replayed(const struct idem_http_rules *rules, struct idem_bytes *run,
                        struct idem_field *ret_field)
{
	while (idem_response_next(run, ret_field))
		if (is_replayed(rules, ret_field->name) && !idem_http_hides_session(rules, *ret_field))
			return true;
	return false;
}

/* RFC 9110, section 5.6.2. */
static bool
is_token_byte(unsigned char byte)
{
	return (unsigned char)((byte | 0x20) - 'a') < 26 || byte == '-' ||
	       (byte != '\0' && strchr("0123456789!#$%&'*+.^_`|~", byte) != NULL);
}

/* RFC 9110, section 5.5. */
bool
idem_http_is_valid_field(struct idem_field field)
{
	const unsigned char *name = field.name.data, *value = field.value.data;

	for (size_t i = 0; i < field.name.len; i++)
		if (!is_token_byte(name[i]))
			return false;
	for (size_t i = 0; i < field.value.len; i++)
		if (value[i] < ' ' ? value[i] != '\t' : value[i] == 0x7f)
			return false;
	return field.name.len > 0;
}

/* RFC 9110, section 12.4.2. */
static bool
is_weight_zero(struct idem_bytes parameters)
{
	const char *text = parameters.data;

	for (size_t i = 0; i < parameters.len; i++)
		if (text[i] >= '1' && text[i] <= '9')
			return false;
	return parameters.len > 0;
}

/*
 * Without Accept-Encoding, only "identity" is accepted.  The RFC allows any coding then, but clients that
 * omit the field usually decode none.
 */
bool
idem_http_request_accepts(struct idem_fields request, struct idem_bytes coding)
{
	bool accepts_any = false;

	if (coding.len == 0 || IS_NAMED(coding, "identity"))
		return true;
	for (size_t i = 0; i < request.count; i++) {
		if (!IS_NAMED(request.all[i].name, "Accept-Encoding"))
			continue;
		for (struct idem_bytes list = request.all[i].value; list.len > 0;) {
			struct idem_bytes parameters = idem_bytes_split(&list, ',');
			struct idem_bytes name = idem_bytes_trim(idem_bytes_split(&parameters, ';'));

			if (is_same_name(name, coding))
				return !is_weight_zero(parameters);
			accepts_any |= IS_NAMED(name, "*") && !is_weight_zero(parameters);
		}
	}
	return accepts_any;
}

static size_t
count_coding_lines(const struct idem_response *record)
{
	struct idem_field field;
	size_t count = 0;

	for (struct idem_bytes run = record->field_run; idem_response_next(&run, &field);)
		count += IS_NAMED(field.name, "Content-Encoding");
	return count;
}

/* A body with several codings stays as it is, because one unpacking would leave it packed. */
bool
idem_http_unpacks_replay(struct idem_fields request, const struct idem_response *record,
                         struct idem_bytes coding, bool is_resumed)
{
	if (idem_content_coding(coding) == IDEM_CODING_PLAIN ||
	    memchr(coding.data, ',', coding.len) != nullptr || count_coding_lines(record) > 1)
		return false;
	return is_resumed || !idem_http_request_accepts(request, coding);
}

bool
idem_http_describes_body(struct idem_bytes name)
{
	return IS_NAMED(name, "Content-Encoding") || IS_NAMED(name, "Content-Digest") ||
	       IS_NAMED(name, "Content-MD5") || IS_NAMED(name, "Digest") || IS_NAMED(name, "ETag") ||
	       IS_NAMED(name, "Repr-Digest");
}

/* The HTML Standard, section 9.2.6.  Of several ids in one event, the last counts. */
size_t
idem_http_skip_events(struct idem_bytes stream, struct idem_bytes id)
{
	struct idem_bytes rest = idem_events_begin(stream), line, value;
	bool found = false;

	while (idem_events_next_line(&rest, &line)) {
		if (line.len == 0 && found)
			return stream.len - rest.len;
		if (idem_events_read_field(line, "id", &value))
			found = id.len > 0 && value.len == id.len && memcmp(value.data, id.data, id.len) == 0;
	}
	return 0;
}
