/* A response as a file has it: as `curl -i` prints it, or somebody wrote it. */
#include "io/http_message.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "io/message.h"
#include "io/text.h"

#define FIELDS_MAX 256

struct message {
	const char *name; /* of the file */
	unsigned line;
	struct idem_bytes rest;
	struct idem_field fields[FIELDS_MAX];
	struct idem_response response;
	enum idem_judgement said;
	bool has_length;
	uint64_t length; /* that its Content-Length says, or 0 */
	bool is_coded;   /* curl may have decoded it, and left the length as it was */
};

static bool
complain(const struct message *message, const char *what)
{
	say("%s, line %u: %s", message->name, message->line, what);
	return false;
}

/* Without its end.  False: there is none. */
static bool
take_line(struct message *message, struct idem_bytes *ret_line)
{
	const char *text = message->rest.data,
		   *end = message->rest.len > 0 ? memchr(text, '\n', message->rest.len) : NULL;

	if (end == NULL)
		return false;
	message->line++;
	*ret_line = (struct idem_bytes){text, (size_t)(end - text)};
	message->rest = (struct idem_bytes){end + 1, message->rest.len - ret_line->len - 1};
	if (ret_line->len > 0 && end[-1] == '\r')
		ret_line->len--;
	return true;
}

/* "HTTP/1.1 201 Created", "HTTP/2 201 ". */
static bool
read_status(struct message *message)
{
	struct idem_bytes line;
	const char *text, *space;

	if (!take_line(message, &line))
		return complain(message, "expected a status line, such as \"HTTP/1.1 201 Created\"");
	text = line.data;
	space = line.len > 0 ? memchr(text, ' ', line.len) : NULL;
	if (line.len < 5 || memcmp(text, "HTTP/", 5) != 0 || space == NULL || text + line.len - space < 4)
		return complain(message, "invalid status line; write it like \"HTTP/1.1 201 Created\"");
	if (memchr(text, '\0', line.len) != NULL || memchr(text, '\r', line.len) != NULL)
		return complain(message, "the status line contains a NUL or a CR");
	for (int i = 1; i <= 3; i++)
		if (space[i] < '0' || space[i] > '9')
			return complain(message, "the status is not a three-digit number");
	message->response.status =
		(unsigned)(100 * (space[1] - '0') + 10 * (space[2] - '0') + (space[3] - '0'));
	message->response.reason = (struct idem_bytes){space + 1, (size_t)(text + line.len - space - 1)};
	if (message->response.reason.len == 4) /* HTTP/2 has no phrase, and curl prints a space */
		message->response.reason.len = 0;
	return true;
}

static bool
is_token(const char *text, size_t len)
{
	static const char others[] = "!#$%&'*+-.^_`|~";

	for (size_t i = 0; i < len; i++) {
		char c = text[i];

		if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
		      (c != '\0' && strchr(others, c) != NULL)))
			return false;
	}
	return len > 0;
}

static struct idem_bytes
trimmed(const char *text, size_t len)
{
	while (len > 0 && (*text == ' ' || *text == '\t')) {
		text++;
		len--;
	}
	while (len > 0 && (text[len - 1] == ' ' || text[len - 1] == '\t'))
		len--;
	return (struct idem_bytes){text, len};
}

static uint64_t
read_length(struct idem_bytes value)
{
	const char *digits = value.data;
	uint64_t length = 0;

	for (size_t i = 0; i < value.len && digits[i] >= '0' && digits[i] <= '9'; i++)
		if (length < UINT64_MAX / 16) /* more than any file has */
			length = 10 * length + (uint64_t)(digits[i] - '0');
	return length;
}

static bool
is_named(const struct idem_field *field, const char *name)
{
	return field->name.len == strlen(name) && strncasecmp(field->name.data, name, strlen(name)) == 0;
}

static bool
read_field(struct message *message, struct idem_bytes line)
{
	const char *text = line.data, *colon = memchr(text, ':', line.len);
	struct idem_field field;

	if (colon == NULL || !is_token(text, (size_t)(colon - text)))
		return complain(message, "invalid header; write it like \"Content-Type: text/plain\"");
	field.name = (struct idem_bytes){text, (size_t)(colon - text)};
	field.value = trimmed(colon + 1, line.len - field.name.len - 1);
	if (memchr(field.value.data, '\0', field.value.len) != NULL ||
	    memchr(field.value.data, '\r', field.value.len) != NULL)
		return complain(message, "a header contains a NUL or a CR");
	if (is_named(&field, "Content-Length")) {
		message->has_length = true;
		message->length = read_length(field.value);
	}
	message->is_coded |= is_named(&field, "Content-Encoding");
	if (is_named(&field, IDEM_OUTCOME_FIELD)) {
		message->said = idem_judgement_join(message->said, idem_judgement_parse(field.value));
		return true;
	}
	if (idem_response_field_left_out(field.name))
		return true;
	if (message->response.field_count == FIELDS_MAX)
		return complain(message, "too many headers");
	message->fields[message->response.field_count++] = field;
	return true;
}

static bool
read_head(struct message *message)
{
	struct idem_bytes line;

	message->response = (struct idem_response){0};
	message->has_length = message->is_coded = false;
	message->length = 0;
	message->said = IDEM_JUDGED_NONE;
	if (!read_status(message))
		return false;
	while (take_line(message, &line)) {
		if (line.len == 0)
			return true;
		if (!read_field(message, line))
			return false;
	}
	return complain(message, "expected an empty line after the headers");
}

/* curl prints the heads of a proxy, of interim responses, of redirects and of refusals that it answered, too.
 */
static bool
another_follows(const struct message *message)
{
	unsigned status = message->response.status;
	bool may_go_on = status < 200 || status / 100 == 3 || status == 401 || status == 407 ||
	                 (status == 200 && !message->has_length); /* "Connection established" */

	return may_go_on && message->rest.len >= 5 && memcmp(message->rest.data, "HTTP/", 5) == 0;
}

/* Editors end a file with a line feed or two. */
static struct idem_bytes
body_of(const struct message *message)
{
	const char *text = message->rest.data;
	size_t len = message->rest.len;

	while (len > message->length && (text[len - 1] == '\n' || text[len - 1] == '\r'))
		len--;
	return message->has_length && len == message->length ? (struct idem_bytes){text, len} : message->rest;
}

static bool
read_message(struct message *message)
{
	do
		if (!read_head(message))
			return false;
	while (another_follows(message));
	if (message->response.status < 200)
		return complain(message, "this is an interim response, and no final response follows");
	if (!message->is_coded && message->rest.len < message->length) {
		say("%s: the response is truncated: its Content-Length is %" PRIu64
		    ", and its body has %zu bytes",
		    message->name, message->length, message->rest.len);
		return false;
	}
	message->response.body = body_of(message);
	message->response.body_kept = true;
	return true;
}

void *
http_message_record(const char *name, struct idem_bytes text, struct idem_bytes label, size_t *ret_len,
                    enum idem_judgement *ret_judgement)
{
	size_t mark = byte_order_mark_len(text.data, text.len);
	struct message message = {.name = name, .rest = {(const char *)text.data + mark, text.len - mark}};
	struct idem_evidence evidence = {.sent = true, .answered = true, .whole = true};
	size_t head;
	char *record;

	if (!read_message(&message))
		return NULL;
	evidence.status = message.response.status;
	evidence.said = message.said;
	*ret_judgement = idem_judge(&idem_judge_rules_default, &evidence);
	message.response.fields = message.fields;
	message.response.label = label;
	head = idem_response_head_len(&message.response);
	if (head == 0) {
		say("%s: the reason phrase, a header or the body is too long to record", name);
		return NULL;
	}
	*ret_len = head + message.response.body.len;
	record = malloc(*ret_len);
	if (record == NULL) {
		say("out of memory");
		return NULL;
	}
	idem_response_encode_head(&message.response, record);
	if (message.response.body.len > 0)
		memcpy(record + head, message.response.body.data, message.response.body.len);
	return record;
}
