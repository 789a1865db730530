/* Parses Redis' replies (RESP2), in the place of hiredis. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "../src/base/grow.h"
#include "include/hiredis/hiredis.h"

#define DEPTH_MAX 8
#define STRING_MAX (512 << 20)
/* If the reader's buffer has grown beyond this size, it is freed once it is empty. */
#define KEPT_BYTES (256 << 10)

redisReader *
redisReaderCreate(void)
{
	return calloc(1, sizeof(redisReader));
}

void
redisReaderFree(redisReader *reader)
{
	free(reader->buf);
	free(reader);
}

int
redisReaderFeed(redisReader *reader, const char *bytes, size_t len)
{
	char *buf;

	if (reader->pos > 0) {
		reader->len -= reader->pos;
		memmove(reader->buf, reader->buf + reader->pos, reader->len);
		reader->pos = 0;
	}
	buf = idem_grow(reader->buf, &reader->cap, reader->len + len, 1);
	if (buf == NULL)
		return REDIS_ERR;
	memcpy(buf + reader->len, bytes, len);
	reader->buf = buf;
	reader->len += len;
	return REDIS_OK;
}

void
freeReplyObject(void *object)
{
	redisReply *reply = object;

	for (size_t i = 0; i < reply->elements; i++)
		freeReplyObject(reply->element[i]);
	free(reply);
}

/* The functions below return NULL if more bytes must arrive, or after they have set reader->err. */
static redisReply *read_reply(redisReader *reader, size_t *at, unsigned depth);

static redisReply *
fail(redisReader *reader, int error)
{
	reader->err = error;
	return NULL;
}

/* Allocates a reply, with more_bytes of space after the structure for its text or elements. */
static redisReply *
make_reply(redisReader *reader, redisReply value, size_t more_bytes)
{
	redisReply *reply = malloc(sizeof *reply + more_bytes);

	if (reply == NULL)
		return fail(reader, REDIS_ERR_OOM);
	*reply = value;
	return reply;
}

static redisReply *
make_text(redisReader *reader, int type, const char *text, size_t len)
{
	redisReply *reply = make_reply(reader, (redisReply){.type = type, .len = len}, len + 1);

	if (reply != NULL) {
		reply->str = memcpy(reply + 1, text, len);
		reply->str[len] = '\0';
	}
	return reply;
}

static redisReply *
read_string(redisReader *reader, size_t *at, size_t len)
{
	const char *text = reader->buf + *at;

	*at += len + 2;
	if (*at > reader->len) {
		reader->needed = *at - reader->pos;
		return NULL;
	}
	if (memcmp(text + len, "\r\n", 2) != 0)
		return fail(reader, REDIS_ERR_PROTOCOL);
	return make_text(reader, REDIS_REPLY_STRING, text, len);
}

static redisReply *
read_array(redisReader *reader, size_t *at, size_t count, unsigned depth)
{
	redisReply *array =
		make_reply(reader, (redisReply){.type = REDIS_REPLY_ARRAY}, count * sizeof(void *));

	if (array == NULL)
		return NULL;
	for (array->element = (redisReply **)(array + 1); array->elements < count; array->elements++) {
		array->element[array->elements] = read_reply(reader, at, depth + 1);
		if (array->element[array->elements] == NULL) {
			freeReplyObject(array);
			return NULL;
		}
	}
	return array;
}

static bool
read_number(const char *text, const char *end, long long *ret_number)
{
	char *stop;

	if (text[0] != '-' && (text[0] < '0' || text[0] > '9'))
		return false;
	errno = 0;
	*ret_number = strtoll(text, &stop, 10);
	return errno == 0 && stop == end;
}

static redisReply *
read_reply(redisReader *reader, size_t *at, unsigned depth)
{
	const char *line = reader->buf + *at, *end = memmem(line, reader->len - *at, "\r\n", 2);
	long long number;

	if (*at < reader->len && (line[0] == '\0' || strchr("+-:$*", line[0]) == NULL))
		return fail(reader, REDIS_ERR_PROTOCOL);
	if (end == NULL)
		return NULL;
	*at += (size_t)(end - line) + 2;
	if (line[0] == REDIS_REPLY_STATUS || line[0] == REDIS_REPLY_ERROR)
		return make_text(reader, line[0], line + 1, (size_t)(end - line) - 1);
	if (!read_number(line + 1, end, &number))
		return fail(reader, REDIS_ERR_PROTOCOL);
	if (line[0] == REDIS_REPLY_INTEGER)
		return make_reply(reader, (redisReply){.type = REDIS_REPLY_INTEGER, .integer = number}, 0);
	if (number == -1)
		return make_reply(reader, (redisReply){.type = REDIS_REPLY_NIL}, 0);
	if (line[0] == REDIS_REPLY_STRING && number >= 0 && number <= STRING_MAX)
		return read_string(reader, at, (size_t)number);
	if (line[0] == REDIS_REPLY_ARRAY && number >= 0 && number <= reader->maxelements && depth < DEPTH_MAX)
		return read_array(reader, at, (size_t)number, depth);
	return fail(reader, REDIS_ERR_PROTOCOL);
}

int
redisReaderGetReply(redisReader *reader, void **ret_reply)
{
	size_t at = reader->pos, left = reader->len - at;

	*ret_reply = left > 0 && left >= reader->needed ? read_reply(reader, &at, 0) : NULL;
	if (*ret_reply == NULL)
		return reader->err == 0 ? REDIS_OK : REDIS_ERR;
	reader->pos = at;
	reader->needed = 0;
	if (at == reader->len && reader->cap > KEPT_BYTES) {
		free(reader->buf);
		*reader = (redisReader){.maxelements = reader->maxelements};
	}
	return REDIS_OK;
}
