/*
 * Finds the server that has a cell: the only one, the master that Sentinels name, or the owner of its slot.
 */
#include <string.h>

#include "topology.h"

struct node *
idem_redis_route_key(struct topology *topology, const char *name, size_t len, bool *ret_may_wait)
{
	if (topology->shared->uri.plan == PLAN_CLUSTER)
		return idem_redis_cluster_route_key(topology, name, len, ret_may_wait);
	if (topology->nodes->known)
		return topology->nodes;
	*ret_may_wait = topology->sentinel.asked <=
	                topology->shared->uri.count; /* some Sentinel has yet to be asked */
	return NULL;
}

void
idem_redis_route_init(struct topology *topology, struct redis_shared *shared, const struct node_user *user)
{
	topology->shared = shared;
	topology->user = user;
	idem_redis_hints_init(&topology->hints, topology);
}

int
idem_redis_route_open(struct topology *topology)
{
	if (topology->shared->uri.plan == PLAN_CLUSTER)
		return idem_redis_cluster_open(topology);
	topology->nodes = idem_redis_node_get(topology);
	if (topology->nodes == NULL)
		return IDEM_E_NOMEM;
	if (topology->shared->uri.plan == PLAN_SENTINEL)
		idem_redis_sentinel_open(topology);
	else
		idem_redis_node_open(topology->nodes, &topology->shared->uri.addresses[0]);
	return IDEM_OK;
}

void
idem_redis_route_close(struct topology *topology)
{
	idem_connection_close(&topology->sentinel.link.base);
	idem_redis_nodes_free(topology);
	if (topology->shared->uri.plan == PLAN_CLUSTER)
		idem_redis_cluster_close(topology);
}

void
idem_redis_route_handle_node_up(struct topology *topology)
{
	if (topology->shared->uri.plan == PLAN_CLUSTER)
		idem_redis_cluster_handle_node_up(topology);
	idem_redis_hints_connect(&topology->hints);
}

void
idem_redis_route_refresh(struct topology *topology)
{
	if (topology->shared->uri.plan == PLAN_SENTINEL)
		idem_redis_sentinel_refresh(topology);
	if (topology->shared->uri.plan == PLAN_CLUSTER)
		idem_redis_cluster_refresh(topology);
}

bool
idem_redis_route_follow_redirect(struct topology *topology, const char *error, const struct address *from,
                                 struct node **ret_ask)
{
	return topology->shared->uri.plan == PLAN_CLUSTER &&
	       idem_redis_cluster_follow_redirect(topology, error, from, ret_ask);
}
