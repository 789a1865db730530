/* A response as a file has it: as `curl -i` prints it, or somebody wrote it. */
#include "io/http_message.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/draft.h"
#include "io/message.h"
#include "io/text.h"

#define THEN_THE_REST ", and then the headers, an empty line and the body, as \"curl -i\" prints them"

struct message {
	const char *name; /* of the file */
	unsigned line;
	struct idem_bytes rest;
	struct idem_draft draft;
};

static bool
complain(const struct message *message, const char *what)
{
	say("%s, line %u: %s", message->name, message->line, what);
	return false;
}

/* Takes a line without its end.  False: there is none, but it is counted, so that a message names it. */
static bool
take_line(struct message *message, struct idem_bytes *ret_line)
{
	const char *text = message->rest.data,
		   *end = message->rest.len > 0 ? memchr(text, '\n', message->rest.len) : NULL;

	message->line++;
	if (end == NULL)
		return false;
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
		return complain(message,
		                "expected a status line, such as \"HTTP/1.1 201 Created\"" THEN_THE_REST);
	text = line.data;
	space = line.len > 0 ? memchr(text, ' ', line.len) : NULL;
	if (line.len < 5 || memcmp(text, "HTTP/", 5) != 0 || space == NULL || text + line.len - space < 4)
		return complain(message,
		                "invalid status line; write it like \"HTTP/1.1 201 Created\"" THEN_THE_REST);
	if (memchr(text, '\0', line.len) != NULL || memchr(text, '\r', line.len) != NULL)
		return complain(message, "the status line contains a NUL or a CR");
	for (int i = 1; i <= 3; i++)
		if (space[i] < '0' || space[i] > '9')
			return complain(message, "the status is not a three-digit number");
	message->draft.response.status =
		(unsigned)(100 * (space[1] - '0') + 10 * (space[2] - '0') + (space[3] - '0'));
	message->draft.response.reason =
		(struct idem_bytes){space + 1, (size_t)(text + line.len - space - 1)};
	if (message->draft.response.reason.len == 4) /* HTTP/2 has no phrase, and curl prints a space */
		message->draft.response.reason.len = 0;
	return true;
}

static bool
read_field(struct message *message, struct idem_bytes line)
{
	const char *text = line.data, *colon = memchr(text, ':', line.len);
	struct idem_field field;
	const char *fault;

	if (colon == NULL)
		return complain(message, "invalid header; write it like \"Content-Type: text/plain\"");
	field.name = (struct idem_bytes){text, (size_t)(colon - text)};
	field.value = (struct idem_bytes){colon + 1, line.len - field.name.len - 1};
	fault = idem_draft_add(&message->draft, field);
	return fault == NULL || complain(message, fault);
}

static bool
read_head(struct message *message)
{
	struct idem_bytes line;

	message->draft = (struct idem_draft){0};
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
	unsigned status = message->draft.response.status;
	bool may_go_on = status < 200 || status / 100 == 3 || status == 401 || status == 407 ||
	                 (status == 200 && !message->draft.has_length); /* "Connection established" */

	return may_go_on && message->rest.len >= 5 && memcmp(message->rest.data, "HTTP/", 5) == 0;
}

/* Editors end a file with a line feed or two. */
static struct idem_bytes
body_of(const struct message *message)
{
	const char *text = message->rest.data;
	size_t len = message->rest.len;

	while (len > message->draft.length && (text[len - 1] == '\n' || text[len - 1] == '\r'))
		len--;
	return message->draft.has_length && len == message->draft.length ? (struct idem_bytes){text, len}
	                                                                 : message->rest;
}

static bool
read_message(struct message *message)
{
	const char *fault;

	do
		if (!read_head(message))
			return false;
	while (another_follows(message));
	if (message->draft.response.status < 200)
		return complain(message, "this is an interim response, and no final response follows");
	message->draft.response.body = body_of(message);
	fault = idem_draft_check_body(&message->draft);
	if (fault != nullptr) {
		say("%s: %s", message->name, fault);
		return false;
	}
	if (idem_draft_is_truncated(&message->draft)) {
		say("%s: the response is truncated: its Content-Length is %" PRIu64
		    ", and its body has %zu bytes",
		    message->name, message->draft.length, message->rest.len);
		return false;
	}
	return true;
}

void *
http_message_record(const char *name, struct idem_bytes text, struct idem_bytes label, size_t *ret_len,
                    bool *ret_final)
{
	size_t mark = byte_order_mark_len(text.data, text.len);
	struct message message = {.name = name, .rest = {(const char *)text.data + mark, text.len - mark}};
	void *record = NULL;
	int rc;

	if (!read_message(&message))
		return NULL;
	*ret_final = idem_draft_is_final(&message.draft);
	rc = idem_draft_encode(&message.draft, label, &record, ret_len);
	if (rc == IDEM_E_INVALID)
		say("%s: the reason phrase, a header or the body is too long to record", name);
	else if (rc != IDEM_OK)
		say("out of memory");
	return record;
}
