/*
 * For fuzzers that include a source of the Redis store.  They never connect: the addresses come from the
 * input, so the function that would open one only checks it.  Include this first.
 */
#ifndef IDEM_FUZZ_REDIS_H
#define IDEM_FUZZ_REDIS_H

#include "fuzz.h"
#include "stores/redis/ops/ops.h"

#define idem_redis_node_open note_address

static inline void
note_address(struct node *node, const struct address *address)
{
	/* With port 0, the host would be taken for the path of a socket. */
	require(address->port >= 1 && address->port <= 65535);
	require(memchr(address->host, '\0', sizeof address->host) != NULL);
	node->known = true;
	node->links[0].address = *address;
}

/* Shows each reply of a stream in Redis' protocol. */
static inline void
each_reply(const uint8_t *data, size_t size, void (*take)(const redisReply *reply, void *user), void *user)
{
	redisReader *reader = redisReaderCreate();
	void *reply = NULL;

	require(reader != NULL);
	/* hiredis allocates what an array announces. */
	for (size_t i = 0, digits = 0; i < size; i++) {
		digits = data[i] == '*' ? 1 : digits > 0 && data[i] != '\n' ? digits + 1 : 0;
		size = digits > sizeof "*999" ? i : size;
	}
	require(redisReaderFeed(reader, (const char *)data, size) == REDIS_OK);
	while (redisReaderGetReply(reader, &reply) == REDIS_OK && reply != NULL) {
		take(reply, user);
		freeReplyObject(reply);
	}
	redisReaderFree(reader);
}

#endif
