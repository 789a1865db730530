/*
 * The servers that idem doctor learns of from a cluster and from Sentinels.  Input: replies, each of which
 * answers every question.  Every address is a host and a port, and none is connected to.
 */
#include "redis.h"

#include "doctor/redis.h"

static const redisReply *answer;

#define redis_server_ask(server, words) ((void)(server), (void)(words), (redisReply *)answer)
#define freeReplyObject(reply) (void)(reply)
#include "doctor/redis_cluster.c"  /* NOLINT(bugprone-suspicious-include) */
#include "doctor/redis_sentinel.c" /* NOLINT(bugprone-suspicious-include) */

void
doctor_redis_server(struct findings *findings, const struct redis_access *access,
                    const struct address *address, enum redis_part part)
{
	static struct node node;

	(void)findings;
	(void)access;
	(void)part;
	note_address(&node, address);
}

static void
take(const redisReply *reply, void *user)
{
	static const struct redis_access access = {.uri.master = "ours"};
	static const struct address asked = {"asked", 6379};
	struct redis_server server = {0};

	answer = reply->type != REDIS_REPLY_ERROR ? reply : NULL;
	check_state(user, &server);
	hear(user, &access, &server, &(struct told){0});
	look_at_replicas(user, &access, &server);
	look_at_all(user, &access, &asked, &server);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	each_reply(data, size, take, &(struct findings){0});
	return 0;
}
