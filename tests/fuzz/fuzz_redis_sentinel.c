/*
 * What Sentinels say.  Input: replies.  Every address is a host and a port, and only a message about our
 * master replaces it.
 */
#include "redis.h"

#define idem_redis_hints_connect(hints) (void)(hints)
#define idem_server_store_schedule_turn(core) (void)(core)
#include "stores/redis/topology/sentinel.c" /* NOLINT(bugprone-suspicious-include) */

static void
take(const redisReply *reply, void *user)
{
	struct topology *topology = user;
	struct address address;

	topology->nodes->known = false;
	handle_push(&topology->sentinel.link, reply);
	require(!topology->nodes->known || strncmp(reply->element[2]->str, "ours ", 5) == 0);
	if (read_address(reply, &address))
		note_address(topology->nodes, &address);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct node node;
	static struct redis_shared shared = {.uri.master = "ours"};
	static struct topology topology = {.shared = &shared, .nodes = &node};

	topology.sentinel.topology = &topology;
	topology.sentinel.link.base.user_data = &topology.sentinel;
	each_reply(data, size, take, &topology);
	return 0;
}
