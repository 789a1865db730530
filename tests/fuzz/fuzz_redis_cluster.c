/*
 * The maps and redirections of Redis Cluster.  Input: replies.  Every address is a host and a port, and no
 * slot stays with a node that was closed.
 */
#include "redis.h"

#define idem_server_store_now_ms(core) 0
#include "stores/redis/topology/cluster.c" /* NOLINT(bugprone-suspicious-include) */

static void
take(const redisReply *reply, void *user)
{
	static struct link link = {.address = {"asked", 6379}};
	struct redis_store *store = user;
	struct swap swap = {.sent_on = &link};

	store->cluster->asked_address = link.address;
	if (reply->type == REDIS_REPLY_ERROR) {
		(void)idem_redis_cluster_redirect(store, &swap, reply->str);
		require(swap.ask == NULL || swap.ask->known);
	} else if (read_map(store->cluster, reply, &link.address)) {
		require(shares_a_node(store, reply));
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct redis_store store;
	static struct cluster cluster;

	store = (struct redis_store){.cluster = &cluster};
	cluster = (struct cluster){.store = &store, .asked = true}; /* so it sets no timer */
	TAILQ_INIT(&store.shared.core.calls);
	each_reply(data, size, take, &store);
	for (size_t i = 0; i < SLOTS; i += 127)
		require(cluster.slots[i] == NULL || cluster.slots[i]->known);
	idem_redis_nodes_free(&store);
	return 0;
}
