/* Copies a request's head, or an answer, into one allocated block. */
#include "web.h"

#include <stdlib.h>

/* Returns the bytes needed to copy the fields, with their names and values. */
static size_t
measure_fields(struct idem_fields fields)
{
	size_t size = fields.count * sizeof *fields.all;

	for (size_t i = 0; i < fields.count; i++)
		size += fields.all[i].name.len + fields.all[i].value.len + 2;
	return size;
}

static struct idem_bytes
copy_text(char **room, struct idem_bytes text)
{
	char *copy = *room;

	if (text.len > 0)
		memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	*room += text.len + 1;
	return (struct idem_bytes){copy, text.len};
}

static struct idem_field
copy_field(char **room, struct idem_field field)
{
	field.name = copy_text(room, field.name);
	field.value = copy_text(room, field.value);
	return field;
}

void *
idem_web_copy_head(const char *method, const char *target, struct idem_fields fields, struct idem_head *head)
{
	struct idem_field *copies = malloc(measure_fields(fields) + strlen(method) + strlen(target) + 2);
	char *room;

	if (copies == NULL)
		return NULL;
	room = (char *)(copies + fields.count);
	for (size_t i = 0; i < fields.count; i++)
		copies[i] = copy_field(&room, fields.all[i]);
	(void)stpcpy(stpcpy(stpcpy(room, method), " "), target);
	head->line = idem_bytes_of(room);
	head->fields = (struct idem_fields){copies, fields.count};
	return copies;
}

/* Drops invalid fields, the framing fields that the server sets, and the fields that only Idem may set. */
static bool
is_sent(struct idem_field field)
{
	return idem_http_is_valid_field(field) && !IS_NAMED(field.name, IDEM_OUTCOME_FIELD) &&
	       !IS_NAMED(field.name, "Idempotent-Replayed") && !IS_NAMED(field.name, "Content-Length") &&
	       !IS_NAMED(field.name, "Transfer-Encoding");
}

struct idem_web_answer *
idem_web_copy_answer(const struct idem_reply *reply, const struct idem_recording *own)
{
	const bool is_own = reply->type == IDEM_REPLY_RELEASE;
	const struct idem_field coding = {idem_bytes_of("Content-Encoding"), reply->coding};
	const struct idem_fields more =
		is_own ? own->fields : (struct idem_fields){&coding, coding.value.len > 0};
	const struct idem_bytes body = is_own ? own->body : reply->body;
	struct idem_web_answer *answer =
		malloc(sizeof *answer + measure_fields(reply->fields) + measure_fields(more) + body.len + 1);
	struct idem_field *fields;
	size_t count = 0;
	char *room;

	if (answer == NULL)
		return NULL;
	fields = (struct idem_field *)(answer + 1);
	room = (char *)(fields + reply->fields.count + more.count);
	for (size_t i = 0; i < reply->fields.count; i++)
		fields[count++] = copy_field(&room, reply->fields.all[i]);
	for (size_t i = 0; i < more.count; i++)
		if (is_sent(more.all[i]))
			fields[count++] = copy_field(&room, more.all[i]);
	*answer = (struct idem_web_answer){reply->status, fields, count, copy_text(&room, body)};
	return answer;
}
