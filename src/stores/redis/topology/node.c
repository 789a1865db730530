/* A server, and our few connections to it. */
#include <stdlib.h>

#include "../internal.h"

static void
is_up(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct node *node = connection->user_data;

	idem_redis_survey_node_up(node, link);
	idem_redis_route_node_up(node->store);
}

static void
is_down(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct node *node = connection->user_data;

	idem_redis_replicas_lost(link);
	idem_redis_witnesses_doubt(node, "after a restart, a failover or a change of server");
	idem_redis_route_doubt(node->store);
}

static bool
before_write(struct link *link)
{
	idem_redis_share_close(link);
	return idem_redis_replicas_await(link);
}

static const struct connection_user node_user = {
	.trouble = TROUBLE_SERVER, .outage = "cannot use the server", .up = is_up, .down = is_down};

struct node *
idem_redis_node_get(struct redis_store *store)
{
	struct node *node, **last;

	for (last = &store->nodes; *last != NULL; last = &(*last)->next)
		if (!(*last)->known)
			return *last;
	node = calloc(1, sizeof *node);
	if (node == NULL)
		return NULL;
	node->store = store;
	*last = node;
	for (size_t i = 0; i < store->shared.uri.connections; i++) {
		idem_redis_link_init(&node->links[i], &store->shared, LINK_FOR_DATA, &node_user, node);
		node->links[i].before_write = before_write;
	}
	return node;
}

struct node *
idem_redis_node_find(struct redis_store *store, const struct address *address)
{
	for (struct node *node = store->nodes; node != NULL; node = node->next)
		if (node->known && idem_redis_address_same(&node->links[0].address, address))
			return node;
	return NULL;
}

void
idem_redis_nodes_free(struct redis_store *store)
{
	struct node *node;

	for (node = store->nodes; node != NULL; node = node->next)
		idem_redis_node_close(node);
	while ((node = store->nodes) != NULL) {
		store->nodes = node->next;
		free(node);
	}
}

void
idem_redis_node_open(struct node *node, const struct address *address)
{
	if (node->known && idem_redis_address_same(&node->links[0].address, address))
		return;
	idem_redis_node_close(node);
	idem_redis_witnesses_doubt(node, "after a failover");
	node->known = true;
	for (size_t i = 0; i < node->store->shared.uri.connections; i++)
		idem_redis_link_open(&node->links[i], address);
}

void
idem_redis_node_close(struct node *node)
{
	if (!node->known)
		return;
	node->known = false;
	for (size_t i = 0; i < node->store->shared.uri.connections; i++) {
		idem_connection_close(&node->links[i].base);
		idem_redis_replicas_lost(&node->links[i]);
	}
	node->survey.has_flushes = false;
	/* In a cluster it will stand for another server.  The Sentinels' master stays the same in its role.
	 */
	if (node->store->shared.uri.plan == PLAN_CLUSTER) {
		node->identity = (struct identity){0};
		node->room = (struct room){0};
	}
}

/*
 * How much is before the next command.  What goes over one connection in one turn is one write and one read,
 * here and at the server, so that few commands make no crowd; much to write does, and so does any command
 * that a WAIT will hold up.
 */
static size_t
crowd(const struct link *link)
{
	static const size_t few = 64, few_bytes = 65536;
	bool waits = link->shared->uri.wait_replicas > 0;

	return (waits ? link->pending : link->pending / few) + (link->out_len - link->out_sent) / few_bytes;
}

struct link *
idem_redis_node_link(struct node *node, bool *ret_hope)
{
	struct link *best = NULL;

	*ret_hope = false;
	for (size_t i = 0; node->known && i < node->store->shared.uri.connections; i++) {
		struct link *link = &node->links[i];

		if (link->base.state == CONNECTION_UP && !link->base.leaving &&
		    (best == NULL || crowd(link) < crowd(best)))
			best = link;
		*ret_hope |= !link->base.tried;
	}
	return best;
}
