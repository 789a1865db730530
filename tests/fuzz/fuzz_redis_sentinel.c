/*
 * What Sentinels say.  Input: replies.  Every address is a host and a port, and only a message about our
 * master replaces it.
 */
#include "redis.h"

#define idem_redis_hints_move(hints) (void)(hints)
#define idem_server_store_go_on(core) (void)(core)
#include "stores/redis/topology/sentinel.c" /* NOLINT(bugprone-suspicious-include) */

static void
take(const redisReply *reply, void *user)
{
	struct redis_store *store = user;
	struct address address;

	store->nodes->known = false;
	pushed(&store->sentinel.link, reply);
	require(!store->nodes->known || strncmp(reply->element[2]->str, "ours ", 5) == 0);
	if (read_address(reply, &address))
		note_address(store->nodes, &address);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct node node;
	static struct redis_store store = {.shared.uri.master = "ours", .nodes = &node};

	store.sentinel.store = &store;
	store.sentinel.link.base.user_data = &store.sentinel;
	each_reply(data, size, take, &store);
	return 0;
}
