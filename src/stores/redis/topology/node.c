/* Keeps the list of servers, each with its connections. */
#include <stdlib.h>

#include "topology.h"

struct node *
idem_redis_node_get(struct topology *topology)
{
	struct node *node, **last;

	for (last = &topology->nodes; *last != NULL; last = &(*last)->next)
		if (!(*last)->known)
			return *last;
	node = calloc(1, sizeof *node);
	if (node == NULL)
		return NULL;
	node->topology = topology;
	node->shared = topology->shared;
	for (size_t i = 0; i < topology->shared->uri.connections; i++)
		idem_redis_link_init(&node->links[i], topology->shared, LINK_FOR_DATA, &topology->user->links,
		                     node);
	if (!topology->user->created(node)) {
		free(node);
		return NULL;
	}
	*last = node;
	return node;
}

struct node *
idem_redis_node_find(struct topology *topology, const struct address *address)
{
	for (struct node *node = topology->nodes; node != NULL; node = node->next)
		if (node->known && idem_redis_address_same(&node->links[0].address, address))
			return node;
	return NULL;
}

void
idem_redis_nodes_free(struct topology *topology)
{
	struct node *node;

	for (node = topology->nodes; node != NULL; node = node->next)
		idem_redis_node_close(node);
	while ((node = topology->nodes) != NULL) {
		topology->nodes = node->next;
		free(node->health);
		free(node);
	}
}

void
idem_redis_node_open(struct node *node, const struct address *address)
{
	if (node->known && idem_redis_address_same(&node->links[0].address, address))
		return;
	idem_redis_node_close(node);
	node->topology->user->replaced(node, "after a failover");
	node->known = true;
	for (size_t i = 0; i < node->shared->uri.connections; i++)
		idem_redis_link_open(&node->links[i], address);
}

void
idem_redis_node_close(struct node *node)
{
	if (!node->known)
		return;
	node->known = false;
	for (size_t i = 0; i < node->shared->uri.connections; i++) {
		idem_connection_close(&node->links[i].base);
		node->topology->user->link_closed(&node->links[i]);
	}
	node->topology->user->closed(node);
}

/*
 * Estimates how long a new command would wait on the link.  All commands of one turn share one write and one
 * read, here and at the server, so a few of them count as no load.  Many unsent bytes do count, and so does
 * every command that a WAIT will hold up.
 */
static size_t
estimate_load(const struct link *link)
{
	static const size_t few = 64, few_bytes = 65536;
	bool waits = link->shared->uri.wait_replicas > 0;

	if (link->awaits_pong)
		return SIZE_MAX;
	return (waits ? link->pending : link->pending / few) + (link->out_len - link->out_sent) / few_bytes;
}

struct link *
idem_redis_node_pick_link(struct node *node, bool *ret_may_wait)
{
	struct link *best = NULL;

	*ret_may_wait = false;
	for (size_t i = 0; node->known && i < node->shared->uri.connections; i++) {
		struct link *link = &node->links[i];

		if (link->base.state == CONNECTION_UP && !link->base.leaving &&
		    (best == NULL || estimate_load(link) < estimate_load(best)))
			best = link;
		*ret_may_wait |= !link->base.tried;
	}
	return best;
}
