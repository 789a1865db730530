/*
 * The parser of Redis' protocol that WebAssembly has in place of hiredis.  Input: a server's bytes.  They
 * give the same replies and the same error, in whatever pieces they arrive.
 */
#include "../../wasm/resp.c" /* NOLINT(bugprone-suspicious-include) */

#include "base/bytes.h"
#include "fuzz.h"

#define ELEMENTS_MAX 1000

static uint64_t
hash_reply(uint64_t hash, const redisReply *reply, unsigned depth)
{
	char head[64];

	require(depth <= DEPTH_MAX && reply->elements <= ELEMENTS_MAX);
	(void)snprintf(head, sizeof head, "%d %lld %zu", reply->type, reply->integer, reply->elements);
	hash = idem_bytes_mix(hash, idem_bytes_of(head));
	if (reply->type == REDIS_REPLY_STRING || reply->type == REDIS_REPLY_STATUS ||
	    reply->type == REDIS_REPLY_ERROR) {
		require(reply->str[reply->len] == '\0');
		hash = idem_bytes_mix(hash, (struct idem_bytes){reply->str, reply->len});
	}
	for (size_t i = 0; i < reply->elements; i++)
		hash = hash_reply(hash, reply->element[i], depth + 1);
	return hash;
}

/* Returns a hash of the replies and the error. */
static uint64_t
read_in_pieces(struct idem_bytes rest, size_t piece_len)
{
	redisReader *reader = redisReaderCreate();
	uint64_t hash = 1;
	void *reply;

	require(reader != NULL);
	reader->maxelements = ELEMENTS_MAX;
	while (rest.len > 0 && reader->err == 0) {
		struct idem_bytes piece = idem_bytes_take(&rest, piece_len);

		require(redisReaderFeed(reader, piece.data, piece.len) == REDIS_OK);
		/* Without spare room, a sanitizer sees a read beyond what has arrived. */
		reader->cap = reader->len;
		reader->buf = realloc(reader->buf, reader->cap);
		require(reader->buf != NULL);
		while (redisReaderGetReply(reader, &reply) == REDIS_OK && reply != NULL) {
			hash = hash_reply(hash, reply, 0);
			freeReplyObject(reply);
		}
	}
	hash += (uint64_t)reader->err;
	redisReaderFree(reader);
	return hash;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct idem_bytes input = {data, size};
	uint64_t whole = read_in_pieces(input, size);

	require(read_in_pieces(input, 1) == whole);
	require(read_in_pieces(input, 7) == whole);
	return 0;
}
