/*
 * The maps and redirections of Redis Cluster.  Input: replies.  Every address is a host and a port, and no
 * slot stays with a node that was closed.
 */
#include "redis.h"

#define idem_server_store_read_clock_ms(core) 0
#include "stores/redis/topology/cluster.c" /* NOLINT(bugprone-suspicious-include) */

static void
take(const redisReply *reply, void *user)
{
	static const struct address asked = {"asked", 6379};
	struct topology *topology = user;
	struct node *ask = NULL;

	topology->cluster->asked_address = asked;
	if (reply->type == REDIS_REPLY_ERROR) {
		(void)idem_redis_cluster_follow_redirect(topology, reply->str, &asked, &ask);
		require(ask == NULL || ask->known);
	} else if (read_map(topology->cluster, reply, &asked)) {
		require(shares_a_node(topology, reply));
	}
}

static bool
accept_node(struct node *node)
{
	(void)node;
	return true;
}

static void
check_open(const struct node *node)
{
	require(node->known);
}

static void
check_closed(struct node *node)
{
	require(!node->known);
}

static void
check_replaced(struct node *node, const char *when)
{
	require(!node->known && when != NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct node_user user = {.created = accept_node,
	                                      .unmapped = check_open,
	                                      .closed = check_closed,
	                                      .replaced = check_replaced};
	static struct redis_shared shared;
	static struct topology topology;
	static struct cluster cluster;

	topology = (struct topology){.shared = &shared, .user = &user, .cluster = &cluster};
	cluster = (struct cluster){.topology = &topology, .asked = true}; /* so it sets no timer */
	each_reply(data, size, take, &topology);
	for (size_t i = 0; i < SLOTS; i += 127)
		require(cluster.slots[i] == NULL || cluster.slots[i]->known);
	idem_redis_nodes_free(&topology);
	return 0;
}
