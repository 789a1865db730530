/* hiredis' parser of replies, which resp.c implements. */
#pragma once
#include <stddef.h>

#define HIREDIS_MAJOR 1

enum { REDIS_ERR = -1, REDIS_OK, REDIS_ERR_PROTOCOL, REDIS_ERR_OOM };

enum {
	REDIS_REPLY_NIL,
	REDIS_REPLY_STRING = '$',
	REDIS_REPLY_ARRAY = '*',
	REDIS_REPLY_INTEGER = ':',
	REDIS_REPLY_STATUS = '+',
	REDIS_REPLY_ERROR = '-',
};

typedef struct redisReply {
	int type;
	long long integer;
	size_t len, elements;
	char *str;
	struct redisReply **element;
} redisReply;

typedef struct redisReader {
	int err;
	long long maxelements;
	char *buf;
	size_t pos, len, cap;
	size_t needed; /* the next reply needs at least this many bytes after pos */
} redisReader;

redisReader *redisReaderCreate(void);
void redisReaderFree(redisReader *reader);
int redisReaderFeed(redisReader *reader, const char *bytes, size_t len);
int redisReaderGetReply(redisReader *reader, void **ret_reply);
void freeReplyObject(void *object);
